package placement

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Retired has the prefixes of removed tenants whose history the default tenant may still have, the
// last removed last. That history is not their next users'.
type Retired []RetiredPrefix

// RetiredPrefix says that the default tenant had deleted all keys of a prefix by a revision.
type RetiredPrefix struct {
	Prefix []byte `json:",omitempty"`
	Floor  kv.Revision
}

// retiredMax bounds Retired. Beyond it, the oldest entry stands for all keys.
const retiredMax = 64

// With returns a copy with one more prefix.
func (r Retired) With(prefix []byte, floor kv.Revision) Retired {
	r = append(slices.Clone(r), RetiredPrefix{prefix, floor})
	if len(r) > retiredMax {
		r[1] = RetiredPrefix{Floor: max(r[0].Floor, r[1].Floor)}
		r = r[1:]
	}
	return r
}

// Floor returns the revision up to which the history of some keys counts as compacted, or 0.
func (r Retired) Floor(keys kv.Range) (floor kv.Revision) {
	for _, p := range r {
		if p.Floor > floor && kv.PrefixRange(p.Prefix).Overlaps(keys) {
			floor = p.Floor
		}
	}
	return floor
}

// Hides reports whether all changes of some keys at a revision are those of a removed tenant.
func (r Retired) Hides(keys kv.Range, at kv.Revision) bool {
	return slices.ContainsFunc(r, func(p RetiredPrefix) bool {
		return at <= p.Floor && len(p.Prefix) > 0 && kv.PrefixRange(p.Prefix).ContainsRange(keys)
	})
}
