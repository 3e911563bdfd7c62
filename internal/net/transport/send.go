package transport

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// run keeps a connection to the peer and sends the queued messages, until the peer is
// stopped. When an attempt to connect fails, it reports the queued messages as lost and
// closes the queue until the peer is reached, or connects to this node.
func (p *peer) run() {
	retry := backoff{timing: p.t.opts.Timing}
	for p.ctx.Err() == nil {
		c, err := p.t.connect(p.ctx, p, wire.ForMessages)
		if err != nil {
			p.noteRefusal(err)
			p.reportLost(p.queue.close())
			p.unreachable(err)
			retry.wait(p.ctx, p.redial)
			continue
		}
		began := time.Now()
		p.sendWhileConnected(c)
		if time.Since(began) > p.t.opts.Timing.RetryMax {
			retry.reset()
		} else {
			retry.wait(p.ctx, nil) // it broke soon
		}
	}
	p.reportLost(p.queue.close())
}

// sendWhileConnected sends on a connection until it fails. If it is a detour, it
// continues with the direct connection that replaces it.
func (p *peer) sendWhileConnected(c *conn) {
	for c != nil {
		var next *conn
		var err error
		if c.detour == nil {
			began := time.Now()
			err = p.sendOn(c, nil)
			p.recordLifetime(time.Since(began))
		} else {
			next, err = p.sendByDetour(c)
		}
		p.t.release(c)
		c = next
		if err != nil {
			p.unreachable(err)
		}
	}
}

// unreachable logs why there is no connection, and calls Handler.Unreachable if the
// peer was reached before.
func (p *peer) unreachable(err error) {
	if p.ctx.Err() != nil {
		return
	}
	p.logOutbound(err)
	if !p.reportedDown {
		p.reportedDown = true
		p.t.opts.Handler.Unreachable(p.id)
	}
}

// sendOn sends queued messages on a connection until it fails, and returns the cause.
// Messages that are still queued then may be sent on the next connection. When
// directReady is closed, it returns errDirectReady after the peer has received
// everything.
func (p *peer) sendOn(c *conn, directReady <-chan struct{}) error {
	p.setOut(c)
	defer p.setOut(nil)
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(c.keepAlive)
	running.Go(c.readUntilClosed)

	p.counters.connects.Add(1)
	p.logReached(c)
	p.reportedDown = false
	p.queue.reopen()
	p.connected.Store(true)
	defer p.connected.Store(false)
	defer context.AfterFunc(p.ctx, c.close)()
	if c.detour == nil {
		ctx, cancel := context.WithCancel(p.ctx)
		defer cancel()
		running.Go(func() { p.sendHeartbeats(ctx, c.address) })
	}
	return p.sendQueued(c, p.queue, directReady)
}

// sendQueued is the loop of sendOn, for the messages of a queue.
func (p *peer) sendQueued(c *conn, q *queue, directReady <-chan struct{}) error {
	out := batch{limits: p.t.opts.Limits, compressor: p.t.newCompressor(c)}
	var msgs []wire.Message
	for {
		select {
		case <-q.ready:
		case <-c.done:
			return c.cause
		case <-directReady:
			return c.drain()
		}
		msgs = q.take(msgs)
		if unsent, err := p.writeMessages(c, &out, msgs); err != nil {
			p.reportLost(unsent)
			return err
		}
		clear(msgs)
	}
}

// writeMessages sends messages. On an error it returns those that the peer certainly
// does not get: a frame that was not written completely fails its checksum.
func (p *peer) writeMessages(
	c *conn, out *batch, msgs []wire.Message,
) (unsent []wire.Message, err error) {
	for len(msgs) > 0 {
		frame, taken := out.fill(msgs)
		if taken == 0 {
			msgs = p.dropOversize(msgs)
			continue
		}
		if err := c.write(frame); err != nil {
			return msgs, err
		}
		p.counters.messagesSent.Add(uint64(taken))
		msgs = msgs[taken:]
	}
	return nil, nil
}

// dropOversize drops the first message, which is too large for a frame. It replaces a
// response by an error, if it can.
func (p *peer) dropOversize(msgs []wire.Message) []wire.Message {
	bytesMax := p.t.opts.Limits.FrameBytesMax
	p.t.log.Error("message to a peer was dropped: it is over the size limit", "peer", p.id,
		"bytes", msgs[0].SizeHint(), "bytes_max", bytesMax)
	if answer := msgs[0].Response; answer != nil {
		if instead := answer.Oversize(bytesMax); instead != nil {
			msgs[0] = wire.Message{Response: instead}
			return msgs
		}
	}
	p.reportLost(msgs[:1])
	return msgs[1:]
}

func (p *peer) setOut(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c == nil {
		p.downtime = kv.Downtime{DownSince: time.Now()}
	}
	p.out = c
	if c != nil && c.detour == nil {
		p.node.Peer = c.address
	}
}

// readUntilClosed reads from a connection that this node sends on. The peer sends only
// empty frames there, a frameAgreed when it has received everything, or a refusal.
func (c *conn) readUntilClosed() {
	kind, payload, err := c.read()
	switch {
	case err != nil:
		c.fail(err)
	case kind == frameAgreed:
		c.fail(errAllReceived)
	case kind == frameRefusal:
		c.fail(refusedByPeer(payload))
	default:
		c.fail(errUnexpectedFrame(kind))
	}
}

// backoff waits between attempts to reach a peer.
type backoff struct {
	timing Timing
	last   time.Duration
}

func (b *backoff) reset() { b.last = 0 }

// wait sleeps with exponential backoff and jitter. It returns early if cut is signalled
// or ctx ends.
func (b *backoff) wait(ctx context.Context, cut <-chan struct{}) {
	b.last = min(max(2*b.last, b.timing.RetryMin), b.timing.RetryMax)
	timer := time.NewTimer(b.last/2 + rand.N(b.last/2+1))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-cut:
	case <-ctx.Done():
	}
}
