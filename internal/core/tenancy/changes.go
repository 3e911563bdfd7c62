package tenancy

import (
	"cmp"
	"math"
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// Changes say since when keys are routed to a shard, or past it, as they are now. Frozen ones
// come first, then the latest.
type Changes []change

type change struct {
	keys  kv.Range
	since uint64
	// frozen means that a new shard is taking their last versions.
	frozen bool
}

// ChangesOf returns the changes that concern the requests to a tenant.
func ChangesOf(m *placement.Map, tenant kv.ShardID) (all Changes) {
	if tenant != kv.DefaultTenant {
		if s := m.Shard(tenant); s != nil {
			all = Changes{{since: s.Tenant.Since}}
		}
		return all
	}
	for i := range m.Tenants {
		if e := m.Tenants[i].Tenant; isTakingPrefix(e) {
			all = append(all, change{kv.PrefixRange(e.Prefix), e.Since, true})
		} else if e.State.IsCurrent() && len(e.Prefix) > 0 {
			all = append(all, change{kv.PrefixRange(e.Prefix), e.Since, false})
		}
	}
	slices.SortFunc(all, func(a, b change) int { return cmp.Compare(b.barsBelow(), a.barsBelow()) })
	return all
}

// barsBelow returns the first version of the map whose writes may pass.
func (c *change) barsBelow() uint64 {
	if c.frozen {
		return math.MaxUint64
	}
	return c.since
}

// Reroute reports whether keys may have another tenant than a version of the map has given them.
// Version 0 is a request of the node itself, which means the shard that it names.
func (all Changes) Reroute(routed uint64, keys kv.Range) bool {
	for i := 0; routed != 0 && i < len(all) && routed < all[i].barsBelow(); i++ {
		if routed < all[i].since && all[i].keys.Overlaps(keys) {
			return true
		}
	}
	return false
}

// RerouteTxn is Reroute for a transaction. Frozen keys also refuse one that names the default
// tenant. Those of ending leases pass, since the job waits for them.
func (all Changes) RerouteTxn(routed uint64, req *kv.TxnRequest) bool {
	for i := 0; routed != 0 && i < len(all) && routed < all[i].barsBelow(); i++ {
		if slices.ContainsFunc(mvcc.Spans(req), all[i].keys.Overlaps) {
			return true
		}
	}
	return false
}
