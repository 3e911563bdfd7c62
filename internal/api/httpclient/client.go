// Package httpclient implements kv.Store over the HTTP API, with failover between nodes.
//
// It owns connections, the choice of the node, and what a lost answer means:
//
//  1. A read fails over to the next endpoint after a failed connection and after any 503.
//  2. A write fails over only if it is certain that nothing happened: connecting failed,
//     or the node said so. Otherwise the caller gets kv.ErrUncertain.
//  3. Errors wrap kv's sentinels, found by the problem's code, never by text.
//
// Every endpoint answers for the whole cluster, so the client stays with one
// that works.
//
// A watch is a streaming response (see watch.go). If it does end, another request
// continues at the next revision:
//
//	stream ── watch ── connection ── connection …
//	  │         └ goroutine: reads a connection, opens the next
//	  └ Next: what the watches read, one after the other
package httpclient

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

// ErrUnreachable means that no endpoint could be connected to, so nothing
// has happened.
var ErrUnreachable = kv.ErrUnreachable

// ErrNoAnswer means that the context ended before a node had answered. It comes with kv.ErrTimeout
// or kv.ErrUncertain.
var ErrNoAnswer = errors.New("no answer")

// Options configure New.
type Options struct {
	// Endpoints are nodes of one cluster, host:port or http://host:port. At
	// least one is needed.
	Endpoints []string
	// Transport sends requests. If nil, the client creates its own.
	Transport http.RoundTripper
	// TLS is for endpoints with https://, unless there is a Transport. Nil is Go's default.
	TLS *tls.Config
	// User and Password sign in, if User is not empty.
	User, Password string
	// Tenant is the tenant in which root acts, if it is not empty.
	Tenant string
	// Patience, unless 0, makes a call first find an endpoint that answers, if none has in that
	// time. Each has that long before the next one is asked too.
	Patience time.Duration
}

// Client is a kv.Store over HTTP. It is safe for concurrent use.
type Client struct {
	endpoints []*url.URL
	transport http.RoundTripper
	// own is set if the client created the transport and must close it.
	own *http.Transport
	// current is the index of the endpoint that worked last, asked of the one that was tried last.
	current, asked atomic.Int32
	// answeredAt is when the current endpoint has last answered, nil if it has not.
	answeredAt atomic.Pointer[time.Time]
	patience   time.Duration
	// user is nil if the client does not sign in.
	user   *url.Userinfo
	tenant string
}

var _ kv.Store = (*Client)(nil)

// New returns a client of opts.Endpoints. It connects when it is first used.
func New(opts Options) (*Client, error) {
	if len(opts.Endpoints) == 0 {
		return nil, kv.Invalid("endpoints: there are none, one is needed")
	}
	c := &Client{transport: opts.Transport, tenant: opts.Tenant, patience: opts.Patience}
	if opts.User != "" {
		c.user = url.UserPassword(opts.User, opts.Password)
	}
	for _, text := range opts.Endpoints {
		endpoint, err := parseEndpoint(text)
		if err != nil {
			return nil, err
		}
		c.endpoints = append(c.endpoints, endpoint)
	}
	if c.transport == nil {
		c.own = newTransport()
		c.own.TLSClientConfig = opts.TLS
		c.transport = c.own
	}
	return c, nil
}

// Close drops idle connections.
func (c *Client) Close() {
	if c.own != nil {
		c.own.CloseIdleConnections()
	}
}

// newTransport returns a transport tuned for many requests to few hosts. It closes idle
// connections before the server does, because a write on a dropped connection has an
// unknown outcome.
func newTransport() *http.Transport {
	dialer := net.Dialer{Timeout: 3 * time.Second, KeepAlive: 15 * time.Second}
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         dialer.DialContext,
		TLSHandshakeTimeout: 5 * time.Second,
		MaxIdleConnsPerHost: 1024,
		IdleConnTimeout:     30 * time.Second,
		DisableCompression:  true,
	}
}

func parseEndpoint(text string) (*url.URL, error) {
	address, err := notation.ParseAddress(text, notation.ClientPort)
	if err != nil {
		return nil, kv.Invalid("endpoint %q: %v", text, err)
	}
	u := &url.URL{Scheme: "http", Host: address.String()}
	if address.Secure {
		u.Scheme = "https"
	}
	return u, nil
}
