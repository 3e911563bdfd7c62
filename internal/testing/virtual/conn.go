package virtual

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// conn is one end of a connection. Its directions end separately, as those of TCP do.
type conn struct {
	in, out       *pipe
	local, remote net.Addr
}

func (c *conn) Read(p []byte) (int, error)  { return c.in.read(p) }
func (c *conn) Write(p []byte) (int, error) { return c.out.write(p) }
func (c *conn) LocalAddr() net.Addr         { return c.local }
func (c *conn) RemoteAddr() net.Addr        { return c.remote }

func (c *conn) CloseWrite() error { return c.out.change(func() { c.out.writer.closed = true }) }

func (c *conn) Close() error {
	_ = c.CloseWrite()
	return c.in.change(func() { c.in.reader.closed = true })
}

func (c *conn) SetReadDeadline(at time.Time) error {
	return c.in.change(func() { c.in.reader.deadline = at })
}

func (c *conn) SetWriteDeadline(at time.Time) error {
	return c.out.change(func() { c.out.writer.deadline = at })
}

func (c *conn) SetDeadline(at time.Time) error {
	_ = c.SetReadDeadline(at)
	return c.SetWriteDeadline(at)
}

// bufferBytes is how much may have arrived unread before a writer waits.
const bufferBytes = 64 << 10

// pipe is one direction of a connection.
type pipe struct {
	link    *Link
	mu      sync.Mutex
	changed sync.Cond
	// underWay has the writes that the link delays, in order. arrived has the bytes to read.
	underWay       []delayed
	arrived        bytes.Buffer
	reader, writer end
}

// delayed is a write, and the time of its arrival.
type delayed struct {
	data []byte
	due  time.Time
}

// end is the state of a pipe's reader or writer.
type end struct {
	closed   bool
	deadline time.Time
}

// check returns the error of a call at this end, or nil if it may go on.
func (e *end) check() error {
	switch {
	case e.closed:
		return net.ErrClosed
	case !e.deadline.IsZero() && !time.Now().Before(e.deadline):
		return os.ErrDeadlineExceeded
	}
	return nil
}

func newPipe(link *Link) *pipe {
	p := &pipe{link: link}
	p.changed.L = &p.mu
	return p
}

// change runs f under the lock, and wakes the reader and the writer. It always returns nil.
func (p *pipe) change(f func()) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
	p.changed.Broadcast()
	return nil
}

// wait returns at the next change, or at a time unless that is zero. The caller has the lock.
func (p *pipe) wait(until time.Time) {
	if !until.IsZero() {
		defer time.AfterFunc(time.Until(until), func() { _ = p.change(func() {}) }).Stop()
	}
	p.changed.Wait()
}

func (p *pipe) read(to []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		if err := p.reader.check(); err != nil {
			return 0, err
		}
		for len(p.underWay) > 0 && !time.Now().Before(p.underWay[0].due) {
			p.arrived.Write(p.underWay[0].data)
			p.underWay = p.underWay[1:]
		}
		until := p.reader.deadline
		switch {
		case p.arrived.Len() > 0:
			p.changed.Broadcast() // the writer may wait for room
			return p.arrived.Read(to)
		case len(p.underWay) == 0 && p.writer.closed:
			return 0, io.EOF
		case len(p.underWay) > 0 && (until.IsZero() || p.underWay[0].due.Before(until)):
			until = p.underWay[0].due
		}
		p.wait(until)
	}
}

func (p *pipe) write(data []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.writer.check() == nil && !p.reader.closed && p.arrived.Len() >= bufferBytes {
		p.wait(p.writer.deadline)
	}
	delay := time.Duration(p.link.RoundTrip.Load()) / 2
	switch err := p.writer.check(); {
	case err != nil:
		return 0, err
	case p.link.IsCut.Load():
	case p.reader.closed:
		return 0, &net.OpError{Op: "write", Net: "tcp", Err: syscall.EPIPE}
	case delay == 0 && len(p.underWay) == 0:
		p.arrived.Write(data)
	default:
		p.underWay = append(p.underWay, delayed{bytes.Clone(data), time.Now().Add(delay)})
	}
	p.changed.Broadcast()
	return len(data), nil
}
