package replica

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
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

// stretchEnd returns the last revision of the stretch that holds rev, 0 if there is none.
func (c *cleanedHistory) stretchEnd(rev kv.Revision) kv.Revision {
	if i, _ := slices.BinarySearch(c.ends, rev); i < len(c.ends) {
		return c.ends[i]
	}
	return 0
}
