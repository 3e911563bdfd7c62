package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// In a cluster that the first release has founded, the first change waits for a founder that is
// down. The refusal names it, and its advice also works at another address.
func TestFirstChangeNamesOldFounder(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 3, Cluster{Shards: 1}, Config{Durability: DurabilityOS})
	c.awaitAll()
	for i := range c.nodes {
		c.stop(i)
	}
	for i := range 2 {
		c.start(i)
	}
	for i := range 2 {
		c.awaitReady(i)
		for _, th := range c.nodes[i].threads.get() {
			th.call(t.Context(), func(_ wire.Instant, w *worker.Worker) {
				w.Replicas().SetFounders([]kv.NodeID{1, 2, 3}, 0)
			})
		}
	}
	_, err := c.nodes[0].SplitShard(t.Context(), []byte("m"))
	if !errors.Is(err, kv.ErrNotReady) ||
		!strings.Contains(err.Error(), "n3 does not answer, and the first change") {
		t.Errorf("a split: %v", err)
	}
	spare := c.planJoin("n3")
	c.configs[spare].Dir += "-new"
	c.start(spare)
	c.awaitReady(spare)
	c.await("the new address", func() error {
		if n := c.nodes[0].shards.Map().Node(3); n == nil || n.Peer != c.configs[spare].Listen {
			return fmt.Errorf("the map has %+v", n)
		}
		return nil
	})
}

// A replacement that has never heard a lost founder can remove it, as the first change of all.
func TestReplacementRemovesLostFounder(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 5, Cluster{Shards: 1, Replicas: 5}, Config{Durability: DurabilityOS})
	c.awaitAll()
	c.stop(4)
	c.startEmptyAsking(0, 1)
	c.awaitReady(0)
	c.await("the replacement to lead", func() error {
		for _, other := range c.nodes[:4] {
			if other.MoveLeader(t.Context(), 1) == nil {
				return nil
			}
		}
		return kv.ErrNotLeader
	})
	if err := c.nodes[0].RemoveNode(t.Context(), 5); err != nil {
		t.Error(err)
	}
}

// oldFounders is a cluster whose map can't change, because node 3 is down.
type oldFounders struct{ slowCopies }

func (c *oldFounders) namedMap() placement.Map {
	m := *c.shards.Map()
	for id := kv.NodeID(1); id <= 4; id++ {
		m.Nodes = append(m.Nodes, placement.Node{ID: id, Name: id.String(), Peer: id.String()})
	}
	return m
}

func (c *oldFounders) Statuses(ctx context.Context) ([]kv.StatusAnswer, error) {
	answers, err := c.slowCopies.Statuses(ctx)
	answers[2].Err = kv.ErrTimeout
	return append(answers, kv.StatusAnswer{Node: 4}), err
}

func (c *oldFounders) changeMap(
	_ context.Context, change func(*placement.Map) (placement.Map, error),
) error {
	if _, err := change(new(c.namedMap())); errors.Is(err, errSkipChange) {
		return nil
	}
	return kv.ErrNotReady
}

// No status says that others take over the copies of such a founder.
func TestOldFounderIsNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, err := placement.Layout{Shards: 1, Replicas: 3, Nodes: []kv.NodeID{1, 2, 3}}.Build()
		if err != nil {
			t.Fatal(err)
		}
		c := &oldFounders{slowCopies{shards: placement.NewSource(&m)}}
		r := &resources{shards: c.shards, log: slog.New(slog.DiscardHandler)}
		r.cfg.ReplaceAfter = 10 * time.Second
		r.cfg.hooks.clock = func() wire.Instant { return wire.Instant(time.Now().UnixNano()) }
		p := &rebalancer{resources: r, cluster: c}
		for second := range 15 {
			p.step(t.Context())
			if _, told := p.losses[3]; told != (second < 10) {
				t.Errorf("after %d s the losses are %v", second, p.losses)
			}
			time.Sleep(time.Second)
		}
	})
}
