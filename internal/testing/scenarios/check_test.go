package scenarios

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// agree ends a scenario. It repairs all faults, and then checks that all nodes have the
// same data, byte for byte, that the data is consistent, and that it has every answered
// write.
func (st *cluster) agree() {
	st.Heal()
	st.HoldSnapshots = false
	for _, h := range st.nodes {
		h.StallDisk(false)
		h.SetRoom(health.RoomAmple)
		h.Resume()
		if !h.Runs() {
			h.Start()
		}
	}
	st.Until("a healthy cluster", 60*time.Second, st.Healthy)
	st.CompareReplicas()
	st.recall()
}

// pairs returns all that the node has stored of a shard.
func (h *node) pairs(s placement.Shard) [][2][]byte { return h.pairsOf(h.Engine(), s) }

// pairsOf is pairs for a state of the engine.
func (h *node) pairsOf(r engine.Reader, s placement.Shard) [][2][]byte {
	var list [][2][]byte
	for _, span := range keyspace.Spans(s.ID, s.Range) {
		it, err := r.NewIter(span.Start, span.End)
		h.st.must(err)
		for ok := it.First(); ok; ok = it.Next() {
			list = append(list, [2][]byte{bytes.Clone(it.Key()), bytes.Clone(it.Value())})
		}
		h.st.must(errors.Join(it.Error(), it.Close()))
	}
	return list
}

func equal(a, b [][2][]byte) bool {
	return slices.EqualFunc(a, b, func(x, y [2][]byte) bool {
		return bytes.Equal(x[0], y[0]) && bytes.Equal(x[1], y[1])
	})
}

// recall fails unless every answered put can be read at its revision, if that is not
// compacted.
func (st *cluster) recall() {
	h := st.nodes[0]
	floor := kv.Revision(0)
	for _, s := range st.Shards() {
		floor = max(floor, h.Replica(s.ID).Compacted())
	}
	for rev, o := range st.writes {
		if rev < floor {
			continue
		}
		for _, part := range o.Txn.Success {
			if part.Put == nil {
				continue
			}
			if got := h.at(string(part.Put.Key), rev); got != string(part.Put.Value) {
				st.Failf("%q was answered to be %q at %v, and is %q", part.Put.Key,
					part.Put.Value, rev, got)
			}
		}
	}
}
