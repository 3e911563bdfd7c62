//go:build !race

package costtest

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/server"
	"github.com/miruvor/miruvor/internal/server/config"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// cluster is three servers with a network in memory.
type cluster struct {
	t *testing.T
	// link has no delay, so time stands still during requests.
	link      virtual.Link
	listeners map[string]net.Listener
	servers   []*server.Server
	// clients are the servers' addresses for clients.
	clients []string
}

func startCluster(t *testing.T) *cluster {
	c := &cluster{t: t, listeners: map[string]net.Listener{}}
	var members []node.Member
	for i := range 3 {
		members = append(members, node.Member{Name: fmt.Sprint("n", i), Peer: c.listen()})
		c.clients = append(c.clients, c.listen())
	}
	for i, m := range members {
		cfg := config.Default()
		cfg.Name, cfg.Peer, cfg.Client = m.Name, m.Peer, c.clients[i]
		cfg.InitialCluster, cfg.Dir, cfg.Durability = members, t.TempDir(), "os"
		c.start(cfg)
	}
	for _, s := range c.servers {
		c.check(s.WaitReady(t.Context(), func(string) {}))
	}
	return c
}

func (c *cluster) start(cfg config.Config) {
	resolved := must(cfg.Resolve())
	resolved.Node.Logger = slog.New(slog.DiscardHandler)
	resolved.Node.Workers = 1 // the default depends on the machine
	resolved.Node.SetTestOptions(node.TestOptions{Dial: c.link.Dial, Clock: virtual.Clock})
	s := must(server.Start(c.t.Context(), resolved, server.Options{Listeners: server.Listeners{
		Clients: []net.Listener{c.listeners[cfg.Client]}, Peer: c.listeners[cfg.Peer],
	}}))
	c.t.Cleanup(func() { c.check(s.Stop(c.t.Context())) })
	c.servers = append(c.servers, s)
}

// listen returns the address of a new listener.
func (c *cluster) listen() string {
	address := virtual.Address()
	c.listeners[address] = virtual.Listen(address)
	return address
}

// dialFollower connects to a server that does not lead the shard of keys.
func (c *cluster) dialFollower() *grpc.ClientConn {
	address := c.clients[0]
	if st := must(c.servers[0].Status(c.t.Context())); st.Shards[1].Leader == st.Node {
		address = c.clients[1]
	}
	conn := must(grpc.NewClient("passthrough:"+address, grpc.WithContextDialer(c.link.Dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(1<<20))) // so that the client sends no pings
	c.t.Cleanup(func() { c.check(conn.Close()) })
	return conn
}

// messages returns how many the servers have sent each other.
func (c *cluster) messages() (sum float64) {
	defer synctest.Wait()
	transport := c.link.Transport(c.t)
	transport.DisableKeepAlives = true
	client := http.Client{Transport: transport}
	for _, address := range c.clients {
		resp := must(client.Get("http://" + address + "/metrics"))
		for line := range strings.Lines(string(must(io.ReadAll(resp.Body)))) {
			if strings.HasPrefix(line, "miruvor_peer_sent_messages_total{") {
				sum += must(strconv.ParseFloat(strings.Fields(line)[1], 64))
			}
		}
		c.check(resp.Body.Close())
	}
	if sum == 0 {
		c.t.Fatal("the metrics count no messages")
	}
	return sum
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}
