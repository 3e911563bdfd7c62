package node

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestCallOffOfMergedShardIsTooLate(t *testing.T) {
	t.Parallel()
	n := startAlone(t, vfs.NewMem())
	split, err := n.SplitShard(t.Context(), []byte("m"))
	if err == nil {
		_, err = n.MergeShard(t.Context(), []byte("m"))
	}
	if err != nil {
		t.Error(err)
	}
	err = n.awaitCalledOff(t.Context(), split.Shard)
	if !errors.Is(err, kv.ErrConflict) || !strings.Contains(err.Error(), "too late") {
		t.Errorf("the merge is called off: %v", err)
	}
	if err := n.Stop(context.WithoutCancel(t.Context())); err != nil {
		t.Error(err)
	}
}

// leaderlessShards is a node whose system shard takes every map, while no other shard acts on it.
type leaderlessShards struct{ adminNode }

func (leaderlessShards) isRunning(id kv.NodeID) bool      { return id == 1 }
func (leaderlessShards) RefreshMap(context.Context) error { return nil }

func (leaderlessShards) replaceMap(_ context.Context, m *placement.Map) (*placement.Map, error) {
	return m, nil
}

// A call-off that times out stays in the map, and in the status, until the shard follows it.
func TestCallOffGoesOnAfterTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, err := placement.Layout{Nodes: []kv.NodeID{1, 2}, Shards: 2, Replicas: 2}.Build()
		if err != nil {
			t.Fatal(err)
		}
		m.Nodes = []placement.Node{{ID: 1, Name: "a", Peer: "a:1"}, {ID: 2, Name: "b", Peer: "b:1"}}
		at := m.Shards[1].Range.Start
		if m, err = m.PlanMerge(at); err != nil {
			t.Fatal(err)
		}
		a := clusterAdmin{&resources{shards: placement.NewSource(&m)}, leaderlessShards{}}
		a.cfg.Limits = kv.DefaultLimits
		isTold := func() bool {
			shards := []kv.ShardStatus{{ID: 2}}
			a.shards.Map().Annotate(shards)
			return shards[0].MergeCalledOff
		}
		if isTold() {
			t.Error("the status has a call-off before there is one")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		const want = "b does not answer; the merge of shard 2 is not called off yet"
		_, err = a.SplitShard(ctx, at)
		if !errors.Is(err, kv.ErrTimeout) || !strings.HasPrefix(err.Error(), want) || !isTold() {
			t.Fatalf("%v; the status has the call-off: %v", err, isTold())
		}
		time.AfterFunc(time.Second, func() {
			givenUp := a.shards.Map().RetryMerge(2)
			a.shards.Offer(&givenUp)
		})
		if r, err := a.SplitShard(t.Context(), at); r.Shard != 2 || err != nil || isTold() {
			t.Errorf("again: shard %v, %v; the status has the call-off: %v", r.Shard, err, isTold())
		}
	})
}

// fullNode is a cluster in which node 1 has no room.
type fullNode struct{ raced }

func (fullNode) Statuses(context.Context) ([]kv.StatusAnswer, error) {
	full := kv.StorageStatus{Bytes: 9, InUseBytes: 9, QuotaBytes: 10}
	return []kv.StatusAnswer{
		{Node: 1, Status: kv.Status{Storage: full}},
		{Node: 2, Status: kv.Status{Shards: []kv.ShardStatus{{ID: 2, Bytes: 5}}}},
	}, nil
}

func TestMergeIsRefusedWithoutRoom(t *testing.T) {
	m, err := placement.Layout{Nodes: []kv.NodeID{1, 2}, Shards: 2, Replicas: 1}.Build()
	if err != nil {
		t.Fatal(err)
	}
	m.Nodes = []placement.Node{{ID: 1, Name: "a", Peer: "a:1"}, {ID: 2, Name: "b", Peer: "b:1"}}
	m.Shards[0].Nodes, m.Shards[1].Nodes = []kv.NodeID{1}, []kv.NodeID{2}
	shards := placement.NewSource(&m)
	a := clusterAdmin{&resources{shards: shards}, fullNode{raced{shards: shards}}}
	_, err = a.MergeShard(t.Context(), m.Shards[1].Range.Start)
	if !errors.Is(err, kv.ErrNoSpace) || len(shards.Map().Shards) != 2 {
		t.Errorf("%v, and %d shards", err, len(shards.Map().Shards))
	}
}
