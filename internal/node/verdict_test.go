package node

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// awaitVerdict asks all nodes as the command status does, until their verdict passes a test. It
// asks through the first node that runs.
func (c *testCluster) awaitVerdict(what string, passes func(*verdict.Verdict) bool) {
	c.t.Helper()
	asked := c.nodes[slices.IndexFunc(c.nodes, func(n *Node) bool { return n != nil })]
	c.await(what, func() error {
		answers, err := asked.Statuses(c.t.Context())
		if v := verdict.Judge(nil, placement.NewReports(answers)); err != nil || !passes(v) {
			sleep(c.t.Context(), pollPause)
			return fmt.Errorf("%v; it survives %d, and finds %v", err, v.Survives, v.Findings)
		}
		return nil
	})
}

// awaitFinding waits until the verdict has a finding of a kind.
func (c *testCluster) awaitFinding(kind kv.FindingKind) {
	c.t.Helper()
	c.awaitVerdict(string(kind), func(v *verdict.Verdict) bool { return v.Has(kind) })
}

// awaitEndOf waits until the verdict has no finding of some kinds.
func (c *testCluster) awaitEndOf(ended ...kv.FindingKind) {
	c.t.Helper()
	c.awaitVerdict(fmt.Sprint("the end of ", ended), func(v *verdict.Verdict) bool {
		return !slices.ContainsFunc(ended, v.Has)
	})
}

// newLinkedTrio starts three nodes on the network in memory. It also returns the links between the
// third node and each of the others. The third leads no shard, or it would learn of changes first.
func newLinkedTrio(t *testing.T, shards int) (*testCluster, *[2]virtual.Link) {
	c := planCluster(t, 3, Cluster{Shards: shards}, Config{Durability: DurabilityOS})
	toThird := new([2]virtual.Link)
	for from := range c.nodes {
		hooks := &c.configs[from].hooks
		hooks.listen = virtual.Listen // also in a build whose tests run in real time
		hooks.dial = func(ctx context.Context, address string) (net.Conn, error) {
			listensThere := func(cfg Config) bool { return cfg.Listen == address }
			to := slices.IndexFunc(c.configs, listensThere)
			if other := min(from, to); max(from, to) == 2 && other != 2 {
				return toThird[other].Dial(ctx, address)
			}
			return virtual.Dial(ctx, address)
		}
	}
	c.configs[2].AvoidLeading = true
	for i := range c.nodes {
		c.start(i)
	}
	c.awaitAll()
	c.awaitThat("other leaders than the third node", func() bool {
		return !slices.ContainsFunc(c.status(0).Shards, func(s kv.ShardStatus) bool {
			return s.Leader == 0 || s.Leader == 3
		})
	})
	return c, toThird
}

// The first node relays for the others, until the link between these is mended.
func TestRelayingEndsWithTheCut(t *testing.T) { virtual.Test(t, testRelayingEndsWithTheCut) }

func testRelayingEndsWithTheCut(t *testing.T) {
	c, toThird := newLinkedTrio(t, 1)
	toThird[1].IsCut.Store(true)
	c.awaitFinding(verdict.NodeRelays)
	toThird[1].IsCut.Store(false)
	c.awaitEndOf(verdict.NodeRelays, health.LinkBroken)
}

// A node stops in the middle of a merge. The merge ends once that node is started, or removed.
func TestOpenMergeEndsWithEitherRemedy(t *testing.T) {
	t.Parallel()
	for name, remedy := range map[string]func(*testCluster){
		"started": func(c *testCluster) { c.start(2) },
		"removed": func(c *testCluster) {
			c.await("the removal", func() error { return c.nodes[0].RemoveNode(c.t.Context(), 3) })
		},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			c := stopThirdAmidMerge(t)
			c.awaitFinding(verdict.MergeOpen)
			remedy(c)
			c.awaitEndOf(verdict.MergeOpen, health.NodeDown)
			c.awaitThat("the merge", func() bool { return !c.hasOpenMerge() })
		})
	}
}

// stopThirdAmidMerge returns a cluster whose third node has stopped before it has taken the keys of
// a merged shard.
func stopThirdAmidMerge(t *testing.T) *testCluster {
	c, toThird := newLinkedTrio(t, 2)
	for i := range toThird { // so the third node learns of each step long after the others
		toThird[i].RoundTrip.Store(int64(200 * time.Millisecond))
	}
	first := c.nodes[0]
	go func() { _, _ = first.MergeShard(t.Context(), first.shards.Map().Shards[1].Range.Start) }()
	c.awaitThat("an open merge", c.hasOpenMerge)
	// The cut keeps the node from catching up while it stops.
	for i := range toThird {
		toThird[i].IsCut.Store(true)
		defer toThird[i].IsCut.Store(false)
	}
	c.stop(2)
	return c
}

func (c *testCluster) hasOpenMerge() bool { return len(c.nodes[0].shards.Map().OpenMerges()) > 0 }
