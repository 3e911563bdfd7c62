package watch

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// mapState has all versions of the shard map. It changes if remaps is set.
type mapState struct {
	maps   []*placement.Map
	remaps bool
}

// firstMap returns a map with three shards.
func (w *world) firstMap() *placement.Map {
	m, err := placement.Layout{
		Nodes: []kv.NodeID{1, 2, 3, 4}, Replicas: 3, Shards: 3,
		SplitAt: [][]byte{[]byte("d"), []byte("h")},
	}.Build()
	if err != nil {
		w.t.Fatal(err)
	}
	return &m
}

// remap splits, merges and moves shards at random. The hub may get the new map at once,
// late, or only when a shard refuses a request.
func (w *world) remap() {
	splits := [][]byte{w.key(), w.key(), w.key()}
	slices.SortFunc(splits, slices.Compare[[]byte])
	splits = slices.CompactFunc(splits[w.rng.IntN(3):], slices.Equal[[]byte])
	m, err := placement.Layout{
		Nodes: []kv.NodeID{1, 2, 3, 4}, Replicas: 3, Shards: len(splits) + 1, SplitAt: splits,
	}.Build()
	if err != nil {
		w.t.Fatal(err)
	}
	before := w.shards()
	m.System.Epoch = before.Version() + 1
	ids := w.rng.Perm(6)
	for i := range m.Shards {
		s := &m.Shards[i]
		s.ID, s.Epoch = kv.ShardID(ids[i]+1), m.Version()
		if old := before.Shard(s.ID); old != nil && old.Range.ContainsRange(s.Range) &&
			s.Range.ContainsRange(old.Range) {
			s.Epoch = old.Epoch
		}
	}
	w.maps = append(w.maps, &m)
}

// shards returns the current map.
func (w *world) shards() *placement.Map { return w.maps[len(w.maps)-1] }

// someMap returns the current map or, while not calm, sometimes an older one.
func (w *world) someMap() *placement.Map {
	if w.calm || w.rng.IntN(2) == 0 {
		return w.shards()
	}
	return w.maps[w.rng.IntN(len(w.maps))]
}

// has reports whether a shard has the keys that a request is about.
func (w *world) has(req *wire.Request) bool {
	s := w.shards().Shard(req.Shard)
	return s != nil && (req.PollEvents == nil || s.Range.ContainsRange(req.PollEvents.Keys))
}
