package server

import (
	"log/slog"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/server/config"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

const roundTrip = 50 * time.Millisecond

// distant is three servers in a synctest bubble, a roundTrip apart. The first one leads.
type distant struct {
	conns []*grpc.ClientConn
	// link is between the servers. Their clients are next to them.
	link virtual.Link
}

func startDistant(t *testing.T, readMode string, shards int) *distant {
	d := new(distant)
	d.link.RoundTrip.Store(int64(roundTrip))
	c := config.Default()
	c.Durability, c.BcryptCost, c.ReadMode, c.InitialShards = "memory", 4, readMode, shards
	for _, n := range []string{"1", "2", "3"} {
		m := node.Member{Name: "n" + n, Peer: virtual.Address()}
		c.InitialCluster = append(c.InitialCluster, m)
	}
	t.Cleanup(func() { virtual.Wait(time.Minute) }) // time stops when the test returns
	var servers []*Server
	for _, m := range c.InitialCluster {
		c.Name, c.Peer = m.Name, m.Peer
		servers = append(servers, d.start(t, c))
	}
	for _, s := range servers {
		if err := s.WaitReady(t.Context(), func(string) {}); err != nil {
			t.Fatal(err)
		}
	}
	virtual.Wait(5 * time.Second) // leaders move to their preferred nodes
	return d
}

func (d *distant) start(t *testing.T, c config.Config) *Server {
	r, err := c.Resolve()
	if err != nil {
		t.Fatal(err)
	}
	r.Node.Logger = slog.New(slog.DiscardHandler)
	r.Node.SetTestOptions(node.TestOptions{Dial: d.link.Dial, Clock: virtual.Clock})
	clients := virtual.Listen(virtual.Address())
	s, err := Start(t.Context(), r, Options{
		Listeners: Listeners{Clients: []net.Listener{clients}, Peer: virtual.Listen(c.Peer)},
	})
	if err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient("passthrough:///"+clients.Addr().String(),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(new(virtual.Link).Dial))
	if err != nil {
		t.Fatal(err)
	}
	d.conns = append(d.conns, conn)
	t.Cleanup(func() {
		_ = conn.Close()
		if err := s.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	})
	return s
}

// moveApart raises the round trip in steps, which the servers measure. A single step would delay
// heartbeats for longer than the election timeout, and depose the leader.
func (d *distant) moveApart(far time.Duration) {
	for now := roundTrip; now < far; virtual.Wait(5 * time.Second) {
		now = min(4*now, far)
		d.link.RoundTrip.Store(int64(now))
	}
}
