package rangestat

import (
	"bytes"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// pastMax is about how many lists at old revisions may be under way.
	pastMax = 32
	// pastBlockFactor is how much larger their blocks are, to save memory.
	pastBlockFactor = 8
)

// Past returns an index of the keys that were live at a revision which is too old for Count, and
// otherwise nil. No write may follow at or below that revision, so the index never changes once
// the caller has counted its blocks. The last ones are kept (LRU), and shared by all callers.
func (x *Index) Past(at kv.Revision, keys kv.Range) (past *Index) {
	if x == nil || at >= x.recent.through || keys.Empty() {
		return nil
	}
	i := slices.IndexFunc(x.past, func(p *Index) bool {
		return p.recent.through == at && (p.IsOf(keys) || p.IsWhole() && p.keys.ContainsRange(keys))
	})
	if i >= 0 {
		past = x.past[i]
		x.past = slices.Delete(x.past, i, i+1)
	} else {
		keys = kv.Range{Start: bytes.Clone(keys.Start), End: bytes.Clone(keys.End)}
		past = New(Bounds{BlockKeys: pastBlockFactor * x.bounds.BlockKeys}, keys, at)
	}
	if x.past = append(x.past, past); len(x.past) > pastMax {
		x.past = slices.Delete(x.past, 0, 1)
	}
	return past
}
