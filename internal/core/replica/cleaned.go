package replica

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/kv"
)

// cleanedHistory divides the history that was cleaned after a split into stretches of equally many
// entries. Until the engine has compacted the deleted ones, a read steps over each of them, and
// can't count them.
type cleanedHistory struct {
	// ends has the last revision of each stretch, ascending.
	ends  []kv.Revision
	steps int
}

// stretchSteps is the length of a stretch in steps of cleaning: by default 4,000 entries.
const stretchSteps = 40

// reached notes the position after a step of cleaning.
func (c *cleanedHistory) reached(position []byte) {
	if c.steps++; c.steps%stretchSteps != 0 {
		return
	}
	// After the history comes the lease index.
	if _, rev, _, err := keyspace.ParseHistoryKey(position); err == nil {
		c.ends = append(c.ends, rev)
	}
}

// shorten ends a part of the history with the stretch in which it begins.
func (c *cleanedHistory) shorten(part mvcc.HistoryRange) mvcc.HistoryRange {
	if i, _ := slices.BinarySearch(c.ends, max(part.After+1, part.From.Revision)); i < len(c.ends) {
		part.UpTo = min(part.UpTo, c.ends[i])
	}
	return part
}
