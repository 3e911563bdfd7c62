package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/net/certs"
)

// With Options.TLS, connections begin with a TLS handshake, and all frames are inside.
// On a detour the two ends have TLS of their own inside the connection to the relay,
// which therefore can't read or change the forwarded data:
//
//	dialer ══ TLS ══ relay ── TCP ── target
//	dialer ══════════ TLS ══════════ target

// bufferedConn is a connection that first reads the bytes already buffered in in.
type bufferedConn struct {
	net.Conn
	in *bufio.Reader
}

func (b bufferedConn) Read(p []byte) (int, error) {
	if b.in.Buffered() > 0 {
		return b.in.Read(p)
	}
	return b.Conn.Read(p)
}

// startTLS does a TLS handshake; all later bytes are inside TLS. An error leaves the
// connection open. Only the goroutine that does the handshakes of the connection may
// call it.
func (c *conn) startTLS(wrap func(net.Conn) *tls.Conn) error {
	secured := wrap(bufferedConn{c.raw, c.in})
	if err := secured.Handshake(); err != nil {
		return withoutAddresses(err)
	}
	c.raw = secured
	c.in = bufio.NewReaderSize(deadlineReader{secured, c.timing.Dead}, readBufferBytes)
	return nil
}

// encrypt starts TLS on a connection to p at an address, if this node uses it.
func (t *Transport) encrypt(ctx context.Context, c *conn, p *peer, address string) error {
	if t.opts.TLS == nil || p.speaksPlain.Swap(false) {
		return nil
	}
	defer context.AfterFunc(ctx, c.close)()
	defer c.failAfter(t.opts.Timing.Handshake)()
	err := c.startTLS(func(raw net.Conn) *tls.Conn {
		return t.opts.TLS.Client(raw, serverName(address))
	})
	if err == nil {
		return nil
	}
	err = c.failBecause(err)
	t.opts.TLS.Source.CountFailure()
	if t.opts.mayBePlain(address) {
		p.speaksPlain.Store(true)
		t.warnOnce("a peer is reached without TLS, because of --allow-plaintext or an http:// URL",
			p.name(), err)
	}
	if errors.Is(err, errSilence) || errors.Is(err, errClosedByPeer) {
		return err
	}
	return refuse("%v", err)
}

// demandsTLS ends the refusal of a connection without TLS. The other side matches on it.
const demandsTLS = "speaks TLS, and the other node does not: give both --peer-ca-file"

// FailsTLS reports whether a question has reached the other side, and has failed because of TLS.
func FailsTLS(err error) bool {
	r, refused := errors.AsType[*refusal](err)
	return refused && strings.HasSuffix(r.text, demandsTLS) || certs.IsExplained(err)
}

// acceptTLS starts TLS on a connection that another node dialled, if this node uses it.
func (t *Transport) acceptTLS(c *conn) error {
	first := c.firstBytes()
	switch isTLS := beginsTLS(first); {
	case first == "":
		return nil // the next read has the error
	case t.opts.TLS == nil && isTLS:
		return refuse("it speaks TLS, and %s does not: give both --peer-ca-file", t.name())
	case t.opts.TLS == nil || !isTLS && t.opts.mayBePlain(c.address):
		return nil
	case !isTLS:
		return refuse("%s %s", t.name(), demandsTLS)
	}
	err := c.startTLS(t.opts.TLS.Server)
	if err == nil || errors.Is(err, errClosedByPeer) {
		return err
	}
	t.opts.TLS.Source.CountFailure()
	_, _ = io.Copy(io.Discard, c.in) // a reset would come before the alert that says why
	return refuse("%v", err)
}

// authorize returns a refusal unless the certificate on a connection allows a hello.
func (t *Transport) authorize(c *conn, hello *wire.Hello) error {
	secured, ok := c.raw.(*tls.Conn)
	if !ok || t.opts.Authorize == nil || t.opts.TLS.AdmitsAll() {
		return nil
	}
	if err := t.opts.Authorize(t.ctx, hello, t.opts.TLS.CertOf(secured)); err != nil {
		return refuse("%v", err)
	}
	return nil
}

// beginsTLS reports whether bytes begin a TLS handshake (RFC 8446, 5.1). Read as the
// length of a frame, they are far above helloBytesMax.
func beginsTLS(first string) bool {
	return len(first) == prefixBytes && first[0] == 0x16 && first[1] == 3 && first[2] != 0
}
