package replica

import (
	"testing"

	"github.com/miruvor/miruvor/internal/placement"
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
