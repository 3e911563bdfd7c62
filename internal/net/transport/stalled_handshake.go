package transport

import (
	"context"
	"errors"
	"io"
	"time"
)

// noteTLS counts the TLS handshakes in a row that time out, although the peer runs. Their packets
// are the first long ones of a connection, so a wrong MTU looks like a frozen peer.
func (t *Transport) noteTLS(
	ctx context.Context, p *peer, address string, took time.Duration, err error,
) {
	if err != nil && took > t.opts.Timing.Handshake/2 && t.closesInTurn(ctx, address) {
		p.stalls.Add(1)
	} else {
		p.stalls.Store(0)
	}
}

// closesInTurn reports whether a peer closes a connection that ends without a byte. That takes a
// running process, but no long packet.
func (t *Transport) closesInTurn(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, t.opts.Timing.DirectDial/2)
	defer cancel()
	raw, err := t.opts.network.dial(ctx, address)
	if err != nil {
		return false
	}
	context.AfterFunc(ctx, func() { _ = raw.Close() })
	if half, ok := raw.(interface{ CloseWrite() error }); !ok || half.CloseWrite() != nil {
		return false
	}
	_, err = raw.Read(make([]byte, 1))
	return err == nil || errors.Is(err, io.EOF)
}
