package meter

import (
	"cmp"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// holders returns those of this node that a viewer may see.
func (m *Meter) holders(v Viewer) []kv.Holder {
	if m.opts.Holders == nil {
		return nil
	}
	return slices.DeleteFunc(m.opts.Holders(), func(h kv.Holder) bool {
		return (v.User != "" || v.Chosen) && h.Name != v.Holder
	})
}

// largestHolders sums up the holders of each name, and keeps the largest.
func largestHolders(all []kv.Holder, limit int) []kv.Holder {
	byName := map[string]kv.Holder{}
	for _, h := range all {
		h.Add(byName[h.Name])
		byName[h.Name] = h
	}
	sums := slices.SortedFunc(maps.Values(byName), func(a, b kv.Holder) int {
		return cmp.Or(cmp.Compare(b.Memory(), a.Memory()), cmp.Compare(a.Name, b.Name))
	})
	return sums[:min(len(sums), limit)]
}
