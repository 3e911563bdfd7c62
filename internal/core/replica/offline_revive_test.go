package replica

import (
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// A copy is not revived if its keys may belong to another shard by now.
func TestCheckRevival(t *testing.T) {
	m := &placement.Map{Shards: []placement.Shard{{ID: 1, Epoch: 2}}}
	m.System.Merged = []placement.Merged{{ID: 2, Into: 1}}
	merging := placement.Descriptor{Shard: 1, RangeEpoch: 2}
	merging.Merge = &placement.Merging{With: 3}
	for name, c := range map[string]struct {
		copy    placement.Descriptor
		refused bool
	}{
		"current":            {placement.Descriptor{Shard: 1, RangeEpoch: 2}, false},
		"ahead of the map":   {placement.Descriptor{Shard: 1, RangeEpoch: 3}, false},
		"has missed a split": {placement.Descriptor{Shard: 1, RangeEpoch: 1}, true},
		"has missed a merge": {placement.Descriptor{Shard: 2, RangeEpoch: 2}, true},
		"amid a merge":       {merging, true},
	} {
		if err := CheckRevival(&c.copy, m); (err != nil) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A shard has followed version 5 of the map to the nodes 1 and 2. It is revived on node 1, whose
// map has it elsewhere.
func TestRevivedShardFollowsKnownMap(t *testing.T) {
	for name, c := range map[string]struct {
		version uint64
		nodes   []kv.NodeID
		members []placement.Node
		undone  bool
	}{
		"an older map":                 {4, []kv.NodeID{1, 3}, nil, true},
		"without this node":            {4, []kv.NodeID{2, 3}, []placement.Node{{ID: 1}}, true},
		"without this node or members": {4, []kv.NodeID{2, 3}, nil, false},
		"a newer map":                  {6, []kv.NodeID{1, 3}, nil, false},
	} {
		d := placement.Descriptor{Shard: 1, Nodes: []kv.NodeID{1, 2}, MapVersion: 5}
		want := d
		if c.undone {
			want.Nodes, want.MapVersion = c.nodes, c.version
		}
		undoPlacing(&d, 1, &placement.Map{
			System: placement.Shard{Epoch: c.version},
			Shards: []placement.Shard{{ID: 1, Nodes: c.nodes}}, Nodes: c.members,
		})
		if !slices.Equal(d.Nodes, want.Nodes) || d.MapVersion != want.MapVersion {
			t.Errorf("%s: it is on %v by version %d", name, d.Nodes, d.MapVersion)
		}
	}
}
