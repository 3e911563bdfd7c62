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
	// These are from the Settings of its tenant, for a restore to a time at which that served.
	Name    string      `json:",omitempty"`
	ID      kv.TenantID `json:",omitempty"`
	Claimed kv.Revision `json:",omitempty"`
}

// retiredMax bounds Retired. Beyond it, the oldest entry stands for all keys.
const retiredMax = 64

// With returns a copy with the prefix of one more tenant.
func (r Retired) With(s Settings, floor kv.Revision) Retired {
	r = append(slices.Clone(r), RetiredPrefix{s.Prefix, floor, s.Name, s.ID, s.Claimed})
	if len(r) > retiredMax {
		r[1] = RetiredPrefix{Floor: max(r[0].Floor, r[1].Floor)}
		r = r[1:]
	}
	return r
}

// From returns the entries whose floor is at least a revision.
func (r Retired) From(at kv.Revision) Retired {
	return slices.DeleteFunc(slices.Clone(r), func(p RetiredPrefix) bool { return p.Floor < at })
}

// FloorOfAll returns the floor of the entry that stands for all keys, or 0.
func (r Retired) FloorOfAll() kv.Revision {
	if len(r) == 0 || len(r[0].Prefix) > 0 {
		return 0
	}
	return r[0].Floor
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
