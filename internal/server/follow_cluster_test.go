package server_test

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"reflect"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/server"
	"github.com/miruvor/miruvor/internal/server/config"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// cluster is a server of one node, with a client. It needs a test of package virtual.
type cluster struct {
	*httpclient.Client
	t      *testing.T
	config config.Config
	server *server.Server
	// claimBytesMax is that of node.TestOptions.
	claimBytesMax int64
}

// newCluster returns a cluster that does not run yet.
func newCluster(t *testing.T, name string) *cluster {
	c := &cluster{t: t, config: config.Default()}
	c.config.Name, c.config.Dir, c.config.Durability = name, t.TempDir(), "os"
	c.config.RequestTimeout, c.config.BcryptCost = 30*time.Second, 4
	c.config.Client, c.config.Peer = virtual.Address(), virtual.Address()
	t.Cleanup(c.stop)
	return c
}

func (c *cluster) follows(source *cluster) *cluster {
	c.config.Follow = []string{source.config.Client}
	return c
}

// spawn starts the server, and does not wait for it.
func (c *cluster) spawn() {
	listeners := server.Listeners{
		Clients: []net.Listener{virtual.Listen(c.config.Client)},
		Peer:    virtual.Listen(c.config.Peer),
	}
	resolved := must(c.config.Resolve())
	resolved.Node.Logger = slog.New(slog.NewTextHandler(c.t.Output(), nil)).
		With("node", c.config.Name)
	resolved.Node.SetTestOptions(node.TestOptions{
		Dial: virtual.Dial, Clock: virtual.Clock, ClaimBytesMax: c.claimBytesMax,
	})
	c.server = must(server.Start(c.t.Context(), resolved, server.Options{Listeners: listeners}))
	c.Client = c.clientAs(httpclient.Options{})
}

// clientAs returns another client of the cluster, with the user and the tenant of o.
func (c *cluster) clientAs(o httpclient.Options) *httpclient.Client {
	o.Endpoints, o.Transport = []string{c.config.Client}, virtual.Transport(c.t)
	return must(httpclient.New(o))
}

// send sends a request of HTTP as it is.
func send(t *testing.T, req *http.Request) *http.Response {
	return must((&http.Client{Transport: virtual.Transport(t)}).Do(req))
}

// dialGRPC returns a connection that the caller closes.
func (c *cluster) dialGRPC() *grpc.ClientConn {
	return must(grpc.NewClient("passthrough:///"+c.config.Client,
		grpc.WithContextDialer(virtual.Dial),
		grpc.WithTransportCredentials(insecure.NewCredentials())))
}

func (c *cluster) launch() error {
	c.spawn()
	return c.server.WaitReady(c.t.Context(), func(string) {})
}

func (c *cluster) start() *cluster {
	c.t.Helper()
	if err := c.launch(); err != nil {
		c.t.Fatal(err)
	}
	return c
}

func (c *cluster) stop() {
	if c.server != nil {
		c.Close()
		if err := c.server.Stop(context.Background()); err != nil {
			c.t.Error(err)
		}
		c.server = nil
	}
}

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func (c *cluster) tryPut(key string, lease kv.LeaseID) (kv.Revision, error) {
	resp, err := kv.Put(c.t.Context(), c, kv.PutRequest{
		Key: []byte(key), Value: []byte(c.config.Name), Lease: lease,
	})
	return resp.Revision, err
}

func (c *cluster) put(keys ...string) (last kv.Revision) {
	for _, key := range keys {
		last = must(c.tryPut(key, 0))
	}
	return last
}

func (c *cluster) list(at kv.Revision) kv.RangeResponse {
	return must(c.Range(c.t.Context(), kv.RangeRequest{Revision: at, WantCount: true}))
}

func (c *cluster) promote(req follow.Request) follow.Result {
	return must(c.Promote(c.t.Context(), req))
}

func (c *cluster) await(what string, done func(*kv.FollowStatus) bool) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); ; <-time.After(20 * time.Millisecond) {
		st := must(c.server.Status(c.t.Context())).Follow
		if st != nil && done(st) {
			return
		}
		if time.Now().After(end) {
			c.t.Fatalf("waited in vain for %s: %+v", what, st)
		}
	}
}

func (c *cluster) awaitState(state kv.FollowState) {
	c.t.Helper()
	c.await(string(state), func(st *kv.FollowStatus) bool { return st.State == state })
}

// awaitFinding waits until the verdict on the cluster has a finding of a kind.
func (c *cluster) awaitFinding(kind kv.FindingKind) {
	c.t.Helper()
	c.awaitVerdict(string(kind), func(v *verdict.Verdict) bool { return v.Has(kind) })
}

// awaitAllWell waits until the verdict on the cluster has no findings.
func (c *cluster) awaitAllWell() {
	c.t.Helper()
	c.awaitVerdict("no findings", func(v *verdict.Verdict) bool { return len(v.Findings) == 0 })
}

func (c *cluster) awaitVerdict(what string, passes func(*verdict.Verdict) bool) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); ; <-time.After(100 * time.Millisecond) {
		answers := []kv.StatusAnswer{{Status: must(c.server.Status(c.t.Context()))}}
		v := verdict.Judge(nil, placement.NewReports(answers))
		if passes(v) {
			return
		}
		if time.Now().After(end) {
			c.t.Fatalf("waited in vain for %s: %+v", what, v.Findings)
		}
	}
}

func (c *cluster) watch(from kv.Revision) kv.WatchStream {
	stream := must(c.Watch(c.t.Context()))
	must(stream.Add(kv.WatchRequest{From: from, PrevKV: true}))
	return stream
}

// read returns the events of a stream up to a revision that has some, and closes it.
func (c *cluster) read(stream kv.WatchStream, through kv.Revision) (events []kv.Event) {
	defer stream.Close()
	for len(events) == 0 || events[len(events)-1].KV.ModRevision < through {
		events = append(events, must(stream.Next(c.t.Context())).Events...)
	}
	return events
}

// requireEqual compares the keys of two clusters, and their history from a revision on.
func (c *cluster) requireEqual(source *cluster, from kv.Revision) {
	c.t.Helper()
	last := source.put("last")
	for _, at := range []kv.Revision{0, from} {
		if got, want := c.list(at), source.list(at); !reflect.DeepEqual(got, want) {
			c.t.Fatalf("at %d the follower has %v, the source %v", at, got, want)
		}
	}
	got, want := c.read(c.watch(from), last), source.read(source.watch(from), last)
	if !reflect.DeepEqual(got, want) {
		c.t.Fatalf("the follower has %d events, the source %d others", len(got), len(want))
	}
}
