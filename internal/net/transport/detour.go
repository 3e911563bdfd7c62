package transport

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// relayCandidatesMax is how many relays one connection attempt tries.
const relayCandidatesMax = 3

// Some links flap, or let a hello through but no large frame. Each connection that breaks
// there loses messages. So after breaksForDetour consecutive short-lived direct
// connections, connect prefers a detour. Each further break, up to breaksMax, doubles the
// backoff before the next direct attempt, from Timing.DirectRetry to 32 times that.
const (
	breaksForDetour = 2
	breaksMax       = 6
)

var errUnstable = errors.New("direct connections break soon after they are made")

// detour describes a connection to a peer through a relay, a third node that forwards
// the bytes. As an error it says why there is no direct connection.
type detour struct {
	relay *peer
	cause error
}

func (d *detour) Error() string {
	return fmt.Sprintf("relayed by %s, as the direct connection fails: %v", d.relay.name(), d.cause)
}

// connectByDetour connects to a peer through one of the other peers. It returns nil if
// none can relay. cause is why there is no direct connection.
func (t *Transport) connectByDetour(
	ctx context.Context, p *peer, purpose wire.Purpose, cause error,
) *conn {
	for _, relay := range t.relayCandidates(p) {
		if !relay.reachedDirectly() {
			continue // it may have changed since relayCandidates
		}
		// The relay chooses the address, so the peer's certificate may be for any of them.
		for _, address := range p.candidates() {
			c, err := t.connectThrough(ctx, relay, p, address, purpose)
			if err == nil {
				c.detour = &detour{relay: relay, cause: cause}
				return c
			}
			if r, ok := errors.AsType[*refusal](err); !ok || r.byPeer || t.opts.TLS == nil {
				break
			}
		}
	}
	return nil
}

// connectThrough connects to a peer through a relay. With TLS, its certificate must be for address.
func (t *Transport) connectThrough(
	ctx context.Context, relay, p *peer, address string, purpose wire.Purpose,
) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, t.opts.Timing.Handshake)
	defer cancel()
	c, err := t.dial(ctx, relay, relay.address(), t.opts.Timing.Handshake)
	if err != nil {
		return nil, err
	}
	hello := wire.Hello{Purpose: wire.ForRelay, Onward: p.id}
	if c, err = t.handshake(ctx, c, relay, hello); err != nil {
		return nil, err
	}
	err = t.awaitRelay(ctx, c)
	if err == nil {
		err = t.encrypt(ctx, c, p, address)
	}
	if err != nil {
		t.release(c)
		return nil, err
	}
	return t.handshake(ctx, c, p, wire.Hello{Purpose: purpose})
}

// awaitRelay waits until the relay forwards everything that is written to c.
func (t *Transport) awaitRelay(ctx context.Context, c *conn) error {
	defer c.failAfter(t.opts.Timing.Handshake)()
	defer context.AfterFunc(ctx, c.close)()
	return c.readAgreed()
}

// relayCandidates returns, in random order, up to relayCandidatesMax peers that have a
// direct connection and so might relay to p.
func (t *Transport) relayCandidates(p *peer) []*peer {
	t.mu.Lock()
	var out []*peer
	for _, b := range t.peers {
		if b != p && b.reachedDirectly() {
			out = append(out, b)
		}
	}
	t.mu.Unlock()
	rand.Shuffle(len(out), func(i, j int) { out[i], out[j] = out[j], out[i] })
	return out[:min(len(out), relayCandidatesMax)]
}

// errDirectReady ends a detour because there is a direct connection.
var errDirectReady = errors.New("the peer can be reached directly")

// sendByDetour is sendOn for a detour. When the peer can be reached directly, it
// returns the direct connection, after the peer has received all that was sent on the
// detour.
func (p *peer) sendByDetour(c *conn) (direct *conn, err error) {
	defer context.AfterFunc(c.detour.relay.ctx, c.close)()
	ctx, cancel := context.WithCancel(p.ctx)
	directReady := make(chan struct{})
	var running sync.WaitGroup
	// A single break does not count.
	pause := p.t.opts.Timing.DirectRetry << max(0, p.breaks.Load()-1)
	running.Go(func() {
		if direct = p.redialDirectly(ctx, pause); direct != nil {
			close(directReady)
		}
	})
	err = p.sendOn(c, directReady)
	cancel()
	running.Wait()
	if direct == nil {
		return nil, err
	}
	if errors.Is(err, errDirectReady) {
		err = direct.sendAgreed()
	}
	if err != nil {
		p.t.release(direct)
		return nil, err
	}
	return direct, nil
}

// recordLifetime updates breaks after a direct connection has ended.
func (p *peer) recordLifetime(lasted time.Duration) {
	if lasted >= p.t.opts.Timing.StableAfter {
		p.breaks.Store(0)
	} else {
		p.breaks.Store(min(p.breaks.Load()+1, breaksMax))
	}
}

// recordSnapshot updates snapshotBreaks after a snapshot has ended with err. After one by a
// detour, the direct link gets one more try.
func (p *peer) recordSnapshot(c *conn, err error) {
	switch {
	case c.detour != nil:
		p.snapshotBreaks.Store(min(p.snapshotBreaks.Load(), breaksForDetour-1))
	case errors.Is(err, errSilence), errors.Is(err, errClosedByPeer),
		errors.Is(err, syscall.ECONNRESET):
		p.snapshotBreaks.Add(1)
	case err == nil:
		p.snapshotBreaks.Store(0)
	}
}

// redialDirectly dials a peer after each pause, until it answers or ctx ends. It leaves
// out the end of the handshake, since that would make the peer close the detour before
// it has read everything from it.
func (p *peer) redialDirectly(ctx context.Context, pause time.Duration) *conn {
	tick := time.NewTicker(pause)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		c, err := p.t.beginDirectly(ctx, p, wire.ForMessages, p.t.opts.Timing.Handshake)
		if err == nil {
			return c
		}
	}
}
