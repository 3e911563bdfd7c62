package server_test

import (
	"context"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// balancer passes each connection to the next of its targets.
type balancer struct {
	address string
	targets atomic.Pointer[[]string]
}

func newBalancer(t *testing.T, targets ...string) *balancer {
	var running sync.WaitGroup
	l := virtual.Listen(virtual.Address())
	b := &balancer{address: l.Addr().String()}
	b.targets.Store(&targets)
	t.Cleanup(func() { _ = l.Close(); running.Wait() })
	running.Go(func() {
		for i := 0; ; i++ {
			in, err := l.Accept()
			if err != nil {
				return
			}
			targets := *b.targets.Load()
			out, err := virtual.Dial(t.Context(), targets[i%len(targets)])
			if err != nil {
				_ = in.Close()
				continue
			}
			running.Go(func() { _, _ = io.Copy(out, in); _ = out.Close() })
			running.Go(func() { _, _ = io.Copy(in, out); _ = in.Close() })
		}
	})
	return b
}

func (c *cluster) awaitStray(address, why string) {
	c.t.Helper()
	c.await("a stray", func(st *kv.FollowStatus) bool {
		return strings.Contains(strings.Join(st.Strays, "\n"), address+" "+why)
	})
}

// requireNoStartOver also tests that a write reaches the source.
func (c *cluster) requireNoStartOver(source *cluster) {
	c.t.Helper()
	c.requireEqual(source, c.put("forwarded"))
	if why := must(c.server.Status(c.t.Context())).Follow.StartedOver; why != "" {
		c.t.Errorf("it has started over: %s", why)
	}
}

// TestStrayWhileSourceIsDown lets the endpoint in use lead elsewhere after a reconnect. Clusters
// with the same name and token have the same ID.
func TestStrayWhileSourceIsDown(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	for why, test := range map[string]struct{ token, keys string }{
		"leads to cluster":            {"other", "x y z"},
		"is at revision 2":            {"same", "x"},
		"has the source's cluster ID": {"same", "z y x"},
	} {
		virtual.Run(t, why, func(t *testing.T) {
			a, stray := newCluster(t, "a"), newCluster(t, "a")
			a.config.InitialClusterToken, stray.config.InitialClusterToken = "same", test.token
			a.start().put("x", "y")
			last := stray.start().put(strings.Fields(test.keys)...)
			first, b := newBalancer(t, a.config.Client), newCluster(t, "b")
			b.config.Follow = []string{first.address, a.config.Client}
			b.start().list(0)
			first.targets.Store(&[]string{stray.config.Client})
			a.stop()
			b.awaitStray(first.address, why)
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			defer cancel()
			if _, err := b.LeaseGrant(ctx, kv.LeaseGrantRequest{TTL: 600}); err == nil {
				t.Error("a write succeeds without the source")
			}
			if b.requireNoStartOver(a.start()); stray.list(0).Revision != last {
				t.Errorf("the stray has %v", stray.list(0))
			}
		})
	}
}

func TestStrayBehindLoadBalancer(t *testing.T) { virtual.Test(t, testStrayBehindLoadBalancer) }

func testStrayBehindLoadBalancer(t *testing.T) {
	a, stray := newCluster(t, "a").start(), newCluster(t, "stray").start()
	stray.put("x")
	only, b := newBalancer(t, a.config.Client), newCluster(t, "b")
	b.config.Follow = []string{only.address}
	b.start().stop()
	wrong := stray.config.Client
	only.targets.Store(&[]string{a.config.Client, wrong, wrong, wrong})
	b.start().requireNoStartOver(a)
}

func TestEndpointsThatLeadBack(t *testing.T) { virtual.Test(t, testEndpointsThatLeadBack) }

func testEndpointsThatLeadBack(t *testing.T) {
	a := newCluster(t, "a").start()
	b := newCluster(t, "b").follows(a).start()
	c := newCluster(t, "c").follows(b).start()
	b.stop()
	b.config.Follow = []string{b.config.Client, c.config.Client, a.config.Client}
	b.start().awaitStray(b.config.Client, "leads to the follower itself")
	b.awaitStray(c.config.Client, "leads to a follower of this follower")
	b.requireNoStartOver(a)
}
