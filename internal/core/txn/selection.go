package txn

import (
	"math"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Each shard answers a range with a kv.Selection with its own best keys. The evaluation then
// selects from these, and from the writes of the transaction and its batch.

// selects reports whether a range of more than one key has a selection.
func selects(req *kv.RangeRequest) bool {
	return req.Select != nil && !req.IsPoint() && !req.Empty()
}

// selectsSame reports whether two reads have the same selection from the same keys, as the two
// branches of a transaction often do. The shards then answer once: all answers share their budget.
func (p *spreadRead) selectsSame(other spreadRead) bool {
	a, b := p.req, other.req
	return selects(a) && selects(b) && *a.Select == *b.Select && a.Revision == b.Revision &&
		a.KeysOnly == b.KeysOnly && a.WantCount == b.WantCount &&
		a.ContainsRange(b.Range) && b.ContainsRange(a.Range)
}

// selection returns the selection of a range for the shards. It has one more key for each that
// the try may replace or delete, and all keys if their number is unknown.
func (p *planner) selection(req *kv.RangeRequest) *kv.Selection {
	if req.Select == nil || req.Select.Best == 0 || req.Revision != 0 {
		return req.Select
	}
	s := *req.Select
	for _, r := range slices.Concat(p.put, p.deleted) {
		switch {
		case !r.Overlaps(req.Range):
		case !r.IsPoint():
			s.Best = 0
			return &s
		case s.Best < math.MaxInt:
			s.Best++
		}
	}
	return &s
}
