package node

import (
	"context"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// raced is a node of a cluster of two whose system shard takes every map. If lose is set, another
// request has made the same change just before. Shards split and merge at once.
type raced struct {
	adminNode
	shards *placement.Source
	lose   bool
}

func (raced) RefreshMap(context.Context) error { return nil }

func (raced) Range(context.Context, kv.RangeRequest) (kv.RangeResponse, error) {
	return kv.RangeResponse{}, nil
}

func (raced) Statuses(context.Context) ([]kv.StatusAnswer, error) {
	led := kv.ShardStatus{ID: 1, Replicas: []kv.ReplicaStatus{{Node: 1}}}
	return []kv.StatusAnswer{
		{Node: 1, Status: kv.Status{Shards: []kv.ShardStatus{led}}}, {Node: 2},
	}, nil
}

func (r raced) replaceMap(_ context.Context, m *placement.Map) (*placement.Map, error) {
	switch {
	case m.PlansSplit():
		m = new(m.FinishSplit(1, 0))
	case m.PlansMerge():
		m.Shards = m.Shards[:1]
		m.Shards[0].Range.End = nil
	}
	if r.shards.Offer(m); r.lose {
		return nil, kv.ErrConflict
	}
	return m, nil
}

// Of two requests that begin with the same map, only the one whose map is taken has changed it.
func TestOnlyOneRequestMakesAChange(t *testing.T) {
	t.Parallel()
	for _, lose := range []bool{false, true} {
		m, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1}.Build()
		if err != nil {
			t.Fatal(err)
		}
		m.Nodes = []placement.Node{{ID: 1, Name: "a", Peer: "a:1"}, {ID: 2, Name: "b", Peer: "b:1"}}
		shards := placement.NewSource(&m)
		a := clusterAdmin{&resources{shards: shards}, raced{shards: shards, lose: lose}}
		a.cfg.Limits = kv.DefaultLimits
		check := func(change kv.ShardChange, err error) {
			t.Helper()
			if err != nil || change.Unchanged != lose {
				t.Errorf("the request is second: %v; %+v, %v", lose, change, err)
			}
		}
		check(a.SplitShard(t.Context(), []byte("m")))
		check(a.MergeShard(t.Context(), []byte("m")))
		check(a.MoveShard(t.Context(), kv.ShardMove{Shard: 1, From: 1, To: 2}))
	}
}

// A request that only keeps an automatic border from being merged has split nothing.
func TestSplitAtAutomaticBorderIsUnchanged(t *testing.T) {
	t.Parallel()
	for _, finished := range []bool{false, true} {
		m, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1}.Build()
		if err != nil {
			t.Fatal(err)
		}
		m.Nodes = []placement.Node{{ID: 1, Name: "a", Peer: "a:1"}}
		at := []byte("m")
		if m, err = m.PlanSplit(at); err != nil {
			t.Fatal(err)
		}
		m.Shards[0].Split.Grown = true
		if finished {
			m = m.FinishSplit(1, 0)
		}
		shards := placement.NewSource(&m)
		a := clusterAdmin{&resources{shards: shards}, raced{shards: shards}}
		a.cfg.Limits = kv.DefaultLimits
		change, err := a.SplitShard(t.Context(), at)
		if s := shards.Map().Locate(at); err != nil || !change.Unchanged || s.Grown {
			t.Errorf("the split was finished: %v; %+v, %v, %+v", finished, change, err, s)
		}
	}
}
