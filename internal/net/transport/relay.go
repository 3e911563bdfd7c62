package transport

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
)

const relayBufferBytes = 64 << 10

// relay connects to a node that a peer can't reach itself, and forwards bytes between
// the two until either connection ends. It does not look at the bytes: the two ends of
// the detour have their own handshake, checksums and heartbeats.
func (t *Transport) relay(near *conn, from *peer, target kv.NodeID) {
	select {
	case t.relays.tokens <- struct{}{}:
		defer func() { <-t.relays.tokens }()
	default:
		near.refuse(refuse("%s relays %d connections already, the maximum",
			t.name(), cap(t.relays.tokens)))
		return
	}
	to := t.peer(target)
	far, err := t.relayTo(to, target)
	if err != nil {
		near.refuse(err)
		return
	}
	defer t.release(far)
	defer context.AfterFunc(to.ctx, far.close)()
	t.log.Info("relaying messages between two nodes that can't reach each other",
		"from", from.id, "to", target)
	if near.sendAgreed() == nil {
		t.forwardBothWays(near, far)
	}
}

// forwardBothWays returns when both connections have ended. After the first has ended,
// the other is closed within Timing.Dead.
func (t *Transport) forwardBothWays(near, far *conn) {
	near.disableWriteDeadline()
	far.disableWriteDeadline()
	var running sync.WaitGroup
	ended := make(chan struct{}, 2)
	for _, way := range [][2]*conn{{near, far}, {far, near}} {
		running.Go(func() {
			t.forward(way[0], way[1])
			ended <- struct{}{}
		})
	}
	<-ended
	defer near.failAfter(t.opts.Timing.Dead)()
	defer far.failAfter(t.opts.Timing.Dead)()
	running.Wait()
}

// relayTo dials the node that a detour leads to; p is nil if that is not a peer. A
// detour has only one relay, so this node has to reach it directly.
func (t *Transport) relayTo(p *peer, target kv.NodeID) (*conn, error) {
	switch {
	case p == nil:
		return nil, refuse("%s is not in the list of members of %s",
			nameOfID(target), t.name())
	case !p.reachedDirectly():
		return nil, refuse("%s can't reach %s either", t.name(), p.name())
	}
	far, err := t.dialTCP(p.ctx, p.address(), t.opts.Timing.Handshake)
	if err != nil {
		return nil, refuse("%s can't reach %s either: %v", t.name(), p.name(), err)
	}
	return far, nil
}

// forward copies from src to dst. When src ends, it closes dst for writing only, so
// that all bytes written before arrive.
func (t *Transport) forward(dst, src *conn) {
	buf := make([]byte, relayBufferBytes)
	for {
		n, err := src.in.Read(buf)
		if n > 0 {
			t.relays.bytes.Add(uint64(n))
			if err := dst.write(buf[:n]); err != nil {
				src.fail(err)
				return
			}
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			dst.closeWrite()
			return
		}
		if err != nil {
			dst.fail(err)
			src.fail(err)
			return
		}
	}
}
