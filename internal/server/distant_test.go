package server

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/server/config"
)

const (
	roundTrip = 50 * time.Millisecond
	pipeBytes = 64 << 10
)

// distant is three servers in a synctest bubble, a roundTrip apart. The first one leads.
type distant struct {
	conns []*grpc.ClientConn
	peers map[string]*peerListener
	// cut drops all that the servers send to each other.
	cut atomic.Bool
	// farther is added to the round trip.
	farther atomic.Int64
}

// advance waits in a bubble's virtual time.
func advance(d time.Duration) { <-time.After(d) }

func startDistant(t *testing.T, readMode string, shards int) *distant {
	d := &distant{peers: map[string]*peerListener{}}
	c := config.Default()
	c.Durability, c.BcryptCost, c.ReadMode, c.InitialShards = "memory", 4, readMode, shards
	for _, n := range []string{"1", "2", "3"} {
		m := node.Member{Name: "n" + n, Peer: "127.0.0.1:" + n}
		c.InitialCluster, d.peers[m.Peer] = append(c.InitialCluster, m), newPeerListener()
	}
	t.Cleanup(func() { advance(time.Minute) }) // time stops when the test returns
	var servers []*Server
	for _, m := range c.InitialCluster {
		c.Name, c.Peer = m.Name, m.Peer
		servers = append(servers, d.start(t, c))
	}
	for _, s := range servers {
		if err := s.WaitReady(t.Context(), func(string) {}); err != nil {
			t.Fatal(err)
		}
	}
	advance(5 * time.Second) // leaders move to their preferred nodes
	return d
}

func (d *distant) start(t *testing.T, c config.Config) *Server {
	r, err := c.Resolve()
	if err != nil {
		t.Fatal(err)
	}
	r.Node.Logger = slog.New(slog.DiscardHandler)
	r.Node.SetTestOptions(node.TestOptions{
		Dial: d.dial, Clock: func() wire.Instant { return wire.Instant(time.Now().UnixNano()) },
	})
	clients := bufconn.Listen(pipeBytes)
	s, err := Start(t.Context(), r, Options{
		Listeners: Listeners{Clients: []net.Listener{clients}, Peer: d.peers[c.Peer]},
	})
	if err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient("passthrough:///"+c.Name,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return clients.DialContext(ctx)
		}))
	if err != nil {
		t.Fatal(err)
	}
	d.conns = append(d.conns, conn)
	t.Cleanup(func() {
		_ = conn.Close()
		if err := s.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	})
	return s
}

// moveApart raises the round trip in steps, which the servers measure. A single step would delay
// heartbeats for longer than the election timeout, and depose the leader.
func (d *distant) moveApart(far time.Duration) {
	for now := roundTrip; now < far; advance(5 * time.Second) {
		now = min(4*now, far)
		d.farther.Store(int64(now - roundTrip))
	}
}

func (d *distant) dial(ctx context.Context, address string) (net.Conn, error) {
	request, requested := d.link()
	respond, responded := d.link()
	here, there := duplex{responded, request}, duplex{requested, respond}
	select {
	case d.peers[address].incoming <- there:
		return here, nil
	case <-d.peers[address].closed:
	case <-ctx.Done():
	}
	return nil, errors.Join(cmp.Or(ctx.Err(), net.ErrClosed), here.Close(), there.Close())
}

// link returns the ends of one direction of a connection.
func (d *distant) link() (in, out net.Conn) {
	in, from := net.Pipe()
	to, out := net.Pipe()
	go d.carry(from, to)
	return in, out
}

// carry copies one direction of a connection, with a delay.
func (d *distant) carry(from, to net.Conn) {
	type piece struct {
		due  time.Time
		data []byte
	}
	pieces := make(chan piece, 1024)
	defer close(pieces)
	go func() {
		for p := range pieces {
			advance(time.Until(p.due))
			_, _ = to.Write(p.data) // if it fails, so does the other direction's read
		}
		_ = to.Close()
	}()
	for buffer := make([]byte, pipeBytes); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		if !d.cut.Load() {
			delay := (roundTrip + time.Duration(d.farther.Load())) / 2
			pieces <- piece{time.Now().Add(delay), bytes.Clone(buffer[:n])}
		}
	}
}
