package sim

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// maySelect gives some reads of a transaction a selection, as etcd's filters and sorts do.
func (cl *client) maySelect(req *kv.RangeRequest) *kv.RangeRequest {
	if !req.WantCount || req.Reverse {
		return req
	}
	rng := cl.c.rng
	s := &kv.Selection{
		SortBy:     kv.SortTarget(rng.IntN(int(kv.SortByValue) + 1)),
		Descending: cl.c.chance(0.5), Best: rng.IntN(4),
	}
	// A bound may be above the client's revision, among those of writes in flight.
	bounds := [...]*kv.Revision{&s.MinCreate, &s.MaxCreate, &s.MinMod, &s.MaxMod}
	for range rng.IntN(3) {
		*bounds[rng.IntN(len(bounds))] = max(0, cl.revision+kv.Revision(rng.IntN(20)-15))
	}
	req.Limit, req.BytesMax, req.Select = 0, 0, s
	return req
}

// used returns the part of an answer that a client uses. With a selection, the store may or may
// not leave out the other keys.
func used(req *kv.RangeRequest, answer *kv.RangeResponse) *kv.RangeResponse {
	s := req.Select
	if s == nil {
		return answer
	}
	out := *answer
	out.KVs = slices.DeleteFunc(slices.Clone(out.KVs), func(p kv.KeyValue) bool {
		return !s.Passes(&p)
	})
	slices.SortFunc(out.KVs, func(a, b kv.KeyValue) int { return s.Compare(&a, &b) })
	if s.Best > 0 && len(out.KVs) > s.Best {
		out.KVs = out.KVs[:s.Best]
	}
	return &out
}
