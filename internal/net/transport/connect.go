package transport

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// connect dials a peer and does the handshake, directly or through a detour. The caller
// releases the connection.
func (t *Transport) connect(ctx context.Context, p *peer, purpose wire.Purpose) (*conn, error) {
	if p.breaks.Load() >= breaksForDetour ||
		purpose == wire.ForSnapshot && p.snapshotBreaks.Load() >= breaksForDetour {
		if c := t.connectByDetour(ctx, p, purpose, errUnstable); c != nil {
			return c, nil
		}
	}
	timeout := t.opts.Timing.Handshake
	if len(t.relayCandidates(p)) > 0 {
		timeout = min(timeout, t.opts.Timing.DirectDial)
	}
	c, err := t.beginDirectly(ctx, p, purpose, timeout)
	if err == nil {
		c, err = t.endHandshake(c)
	}
	switch {
	case err == nil || onlyRefusals(err) != nil:
		return c, err // a peer would also refuse on a detour
	case errors.Is(err, syscall.ECONNREFUSED):
		p.breaks.Store(0) // the node broke the connections, not the link
	}
	if c = t.connectByDetour(ctx, p, purpose, err); c != nil {
		return c, nil
	}
	return nil, err
}

// beginDirectly dials each of a peer's addresses until beginHandshake succeeds. If all
// fail, it wraps only the first error: the other addresses may have been reassigned.
func (t *Transport) beginDirectly(
	ctx context.Context, p *peer, purpose wire.Purpose, timeout time.Duration,
) (*conn, error) {
	var failure error
	for _, address := range p.candidates() {
		c, err := t.dial(ctx, p, address, timeout)
		if err == nil {
			c, err = t.beginHandshake(ctx, c, p, wire.Hello{Purpose: purpose})
		}
		if err == nil {
			return c, nil
		}
		if failure != nil {
			err = fmt.Errorf("%w; at %s: %v", failure, address, err)
		}
		failure = err
	}
	return nil, failure
}

// dial connects to a peer and starts TLS if it is configured, but does not exchange
// hellos. If TLS fails and plaintext is allowed, it redials without TLS.
func (t *Transport) dial(
	ctx context.Context, p *peer, address string, timeout time.Duration,
) (*conn, error) {
	for {
		c, err := t.dialTCP(ctx, address, timeout)
		if err != nil {
			p.stalls.Store(0)
			return nil, err
		}
		began := time.Now()
		err = t.encrypt(ctx, c, p, address)
		if t.noteTLS(ctx, p, address, time.Since(began), err); err == nil {
			return c, nil
		}
		t.release(c)
		if !p.speaksPlain.Load() {
			return nil, err
		}
	}
}

// dialTCP opens a TCP connection to a peer.
func (t *Transport) dialTCP(
	ctx context.Context, address string, timeout time.Duration,
) (*conn, error) {
	if address == "" {
		return nil, errors.New("its address is not known yet")
	}
	dialing, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	raw, err := t.opts.network.dial(dialing, address)
	if err != nil {
		return nil, withoutAddresses(err)
	}
	c := newConn(raw, &t.opts)
	c.address = address
	if !t.track(c) {
		c.close()
		return nil, errClosed
	}
	return c, nil
}

// handshake does the handshake with a peer that this node dialled. On an error it
// releases the connection.
func (t *Transport) handshake(
	ctx context.Context, c *conn, p *peer, hello wire.Hello,
) (*conn, error) {
	c, err := t.beginHandshake(ctx, c, p, hello)
	if err != nil {
		return nil, err
	}
	return t.endHandshake(c)
}

// endHandshake is the last step of handshake.
func (t *Transport) endHandshake(c *conn) (*conn, error) {
	if err := c.sendAgreed(); err != nil {
		t.release(c)
		return nil, err
	}
	return c, nil
}

// beginHandshake is handshake without its last step.
func (t *Transport) beginHandshake(
	ctx context.Context, c *conn, p *peer, hello wire.Hello,
) (*conn, error) {
	hello.To = p.id
	c.counters = &p.counters
	c.noWriteDeadline = hello.Purpose == wire.ForSnapshot
	defer context.AfterFunc(ctx, c.close)()
	if err := t.exchangeHellos(c, hello); err != nil {
		t.release(c)
		return nil, err
	}
	return c, nil
}
