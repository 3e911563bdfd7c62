package transport

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// narrowConn loses all long writes.
type narrowConn struct{ *net.TCPConn }

func (c narrowConn) Write(p []byte) (int, error) {
	if len(p) > 100 {
		return len(p), nil
	}
	return c.TCPConn.Write(p)
}

// The listener of node 3 accepts nothing, like that of a frozen process.
func TestStalledHandshakeNeedsARunningPeer(t *testing.T) {
	t.Parallel()
	c := newTestCerts(t)
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	o := Options{
		Cluster: 7, Self: node(2), Listen: "127.0.0.1:0", Handler: &recorder{}, TLS: node2(t, c),
	}
	nodes := []wire.Node{node(2), node(3)}
	nodes[0].Peer, nodes[1].Peer = start(t, o).Addr().String(), frozen.Addr().String()
	o.Self, o.TLS, o.Timing.Handshake = node(1), node1(t, c), 200*time.Millisecond
	o.network = tcp{dialer: func(ctx context.Context, address string) (net.Conn, error) {
		raw, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		return narrowConn{raw.(*net.TCPConn)}, nil
	}}
	a, deadline := start(t, o), time.Now().Add(time.Minute)
	a.SetPeers(nodes)
	for range time.Tick(10 * time.Millisecond) {
		if peers := a.Peers(); peers[1].Stalls > 0 || time.Now().After(deadline) {
			t.Fatalf("the peers are %+v", peers)
		} else if peers[0].Stalls > 1 && peers[1].Problem != "" {
			return
		}
	}
}
