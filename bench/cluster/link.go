package cluster

import (
	"bytes"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A connection has up to piecesMax reads of pieceBytes under way in each direction.
	pieceBytes = 64 << 10
	piecesMax  = 4096
)

// link passes connections on to a member's peer address, and delays their bytes in both
// directions, as a network between machines does. It loses none.
type link struct {
	listener net.Listener
	target   string
	delay    atomic.Int64 // a time.Duration
	running  sync.WaitGroup
}

// piece is what one read brought.
type piece struct {
	due  time.Time
	data []byte
}

func newLink(address, target string, roundTrip time.Duration) (*link, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	l := &link{listener: listener, target: target}
	l.delay.Store(int64(roundTrip / 2))
	l.running.Go(l.accept)
	return l, nil
}

// SetRoundTrip changes the round trip between the members that StartApart has started.
func (c *Cluster) SetRoundTrip(roundTrip time.Duration) {
	for _, l := range c.links {
		l.delay.Store(int64(roundTrip / 2))
	}
}

// close waits until the connections have ended, which they do with their processes.
func (l *link) close() error {
	err := l.listener.Close()
	l.running.Wait()
	return err
}

func (l *link) accept() {
	for {
		from, err := l.listener.Accept()
		if err != nil {
			return
		}
		to, err := net.Dial("tcp", l.target)
		if err != nil {
			_ = from.Close() // the member is down
			continue
		}
		l.pass(from, to)
		l.pass(to, from)
	}
}

// pass copies one direction, and closes its destination at the end.
func (l *link) pass(from io.Reader, to net.Conn) {
	pieces := make(chan piece, piecesMax)
	l.running.Go(func() {
		defer close(pieces)
		buffer := make([]byte, pieceBytes)
		for {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			due := time.Now().Add(time.Duration(l.delay.Load()))
			pieces <- piece{due, bytes.Clone(buffer[:n])}
		}
	})
	l.running.Go(func() {
		for p := range pieces {
			time.Sleep(time.Until(p.due))
			_, _ = to.Write(p.data) // if it fails, so does the other direction's read
		}
		_ = to.Close()
	})
}
