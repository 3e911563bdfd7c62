package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// acceptPause is the pause after an error of Accept, such as too many open files.
const acceptPause = 100 * time.Millisecond

// lastWarningsMax bounds Transport.lastWarnings.
const lastWarningsMax = 64

// accept accepts connections until the listener is closed.
func (t *Transport) accept(l listener) {
	for {
		raw, err := l.Accept()
		if t.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
			if err == nil {
				_ = raw.Close() // the transport is closing
			}
			return
		}
		if err != nil {
			t.warnOnce("a peer's connection was not accepted; the node goes on accepting others",
				"listener", err)
			t.pause(acceptPause)
			continue
		}
		t.startInbound(raw, l.address)
	}
}

func (t *Transport) pause(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-t.ctx.Done():
	}
}

// startInbound starts a goroutine for a connection that another node dialled, unless
// there are too many.
func (t *Transport) startInbound(raw net.Conn, address string) {
	c := newConn(raw, &t.opts)
	c.address = address
	if !t.acquireInbound() {
		t.warnOnce(connectionRefused, host(raw),
			refuse("%d connections are open, the maximum", cap(t.inboundTokens)))
		c.close()
		return
	}
	if !t.track(c) {
		<-t.inboundTokens
		c.close()
		return
	}
	t.pending.add(c)
	t.running.Go(func() {
		t.serveInbound(c)
		t.release(c)
		<-t.inboundTokens
	})
}

// acquireInbound takes a connection slot. If none is free it evicts the oldest pending
// handshake, so that a flood of other connections can't lock out peers.
func (t *Transport) acquireInbound() bool {
	select {
	case t.inboundTokens <- struct{}{}:
		return true
	default:
	}
	oldest := t.pending.takeOldest()
	if oldest == nil {
		return false
	}
	oldest.close()
	select {
	case t.inboundTokens <- struct{}{}: // its goroutine ends
		return true
	case <-t.ctx.Done():
		return false
	}
}

// serveInbound serves a connection that another node dialled, until it fails.
func (t *Transport) serveInbound(c *conn) {
	hello, err := t.acceptHandshake(c)
	t.pending.remove(c)
	p := t.peer(hello.Node.ID)
	if err != nil || p == nil {
		t.logRejected(c, p, &hello, err)
		return
	}
	defer context.AfterFunc(p.ctx, c.close)()
	if hello.Purpose == wire.ForRelay {
		t.relay(c, p, hello.Onward)
		return
	}
	c.counters = &p.counters
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(c.keepAlive)
	defer c.close()

	switch hello.Purpose {
	case wire.ForSnapshot:
		t.receiveSnapshot(c, p)
	case wire.ForHeartbeats:
		c.refuse(p.receiveMessages(c))
	default:
		p.serveMessages(c, &hello)
	}
}

// serveMessages serves a connection for messages, replacing the previous one.
func (p *peer) serveMessages(c *conn, hello *wire.Hello) {
	release := p.replaceInbound(c)
	if release == nil {
		return
	}
	defer release()
	p.logInbound(nil)
	p.setAdvertised(hello.Node.Peer)
	p.queue.reopen() // the answers to its requests wait for the connection to it
	p.redialNow()
	err := p.receiveMessages(c)
	if errors.Is(err, errClosedByPeer) {
		_ = c.sendAgreed() // the peer waits for this before it replaces a detour
	}
	c.refuse(err)
	p.logInbound(onlyRefusals(err))
}

// logRejected logs why the handshake of a connection failed.
func (t *Transport) logRejected(c *conn, p *peer, hello *wire.Hello, err error) {
	if p == nil && hello.Node.ID == 0 {
		// Health checks connect and close without sending anything. Don't log those.
		t.warnOnce(connectionRefused, host(c.raw), onlyRefusals(err))
	} else if p == nil {
		t.warnOnce(connectionRefused, fmt.Sprintf("%s %s", host(c.raw), nameOf(hello.Node)), err)
	} else if r := onlyRefusals(err); r != nil {
		p.logInbound(r)
	}
}

const connectionRefused = "refused a connection to the peer port"

// warnOnce logs an error from the listener or a non-peer, unless it repeats the last one
// from that source.
func (t *Transport) warnOnce(msg, from string, err error) {
	if t.ctx.Err() != nil || err == nil {
		return
	}
	text := err.Error()
	t.mu.Lock()
	known := t.lastWarnings[from] == text
	if len(t.lastWarnings) >= lastWarningsMax {
		clear(t.lastWarnings)
	}
	t.lastWarnings[from] = text
	t.mu.Unlock()
	if !known {
		t.log.Warn(msg, "from", from, "cause", text)
	}
}

func host(raw net.Conn) string {
	address := raw.RemoteAddr().String()
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}

// redialNow cuts run's backoff short.
func (p *peer) redialNow() {
	select {
	case p.redial <- struct{}{}:
	default:
	}
}

// receiveMessages passes the peer's messages to the Handler until the connection fails,
// and returns the cause.
func (p *peer) receiveMessages(c *conn) error {
	for {
		kind, payload, err := c.read()
		switch {
		case err != nil:
			return err
		case kind != frameMessages:
			return errUnexpectedFrame(kind)
		}
		msgs, malformed, err := readBatch(payload)
		if err != nil {
			return refuse("%v", err)
		}
		p.counters.messagesReceived.Add(uint64(len(msgs)))
		if malformed > 0 && p.counters.malformed.Add(uint64(malformed)) == uint64(malformed) {
			p.t.log.Error("malformed messages of a peer were dropped; later ones are only counted",
				"peer", p.id, "count", malformed)
		}
		if len(msgs) > 0 {
			p.t.opts.Handler.Receive(p.id, msgs)
		}
	}
}

// onlyRefusals returns err if it is a refusal, and otherwise nil. Broken connections
// are logged by the side that dialled.
func onlyRefusals(err error) error {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	return nil
}

func errUnexpectedFrame(kind frameKind) error {
	return refuse("unexpected frame of kind %d", kind)
}
