package placement

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Restored describes the backup from which a cluster has begun. A cluster that a plan has recovered
// has one too, until its raise is finished.
type Restored struct {
	// History has no ID, since that is the founding's, which the restore does not know yet.
	History kv.History `json:",omitzero"`
	// Raise is set until the revisions are above all that clients of the old cluster have seen.
	Raise *Raise `json:",omitempty"`
}

// Raise is the raising of a restored cluster's revisions. The nodes restore at different times, so
// they can choose the revisions only together, at their first start. So does a recovered cluster,
// since its plan may be applied again, to a copy of the same directories.
type Raise struct {
	// Taken is the time of the backup, zero if the file does not tell.
	Taken time.Time `json:",omitzero"`
	// Recovered is true after a plan, which keeps the history. Planned is the kv.RevisionOfTime at
	// which that plan was made.
	Recovered bool        `json:",omitempty"`
	Planned   kv.Revision `json:",omitempty"`
	// To has the tenants that still wait, the default one too, each with its first revision or
	// Unchosen. It is nil until a node has chosen any, and all tenants wait then.
	To map[kv.ShardID]kv.Revision `json:",omitzero"`
}

// Unchosen stands in Raise.To for a first revision that no node has chosen yet.
const Unchosen kv.Revision = -1

// Holds reports whether a tenant must not serve yet. After a recovery, whose survivors may be down,
// a tenant waits only for its own raise. r may be nil.
func (r *Raise) Holds(tenant kv.ShardID) bool {
	if r == nil {
		return false
	}
	_, waits := r.To[tenant]
	return waits || r.To == nil || !r.Recovered
}

// Unraised returns the tenants whose revisions are not raised yet, the default one first.
func (m *Map) Unraised() []kv.ShardID {
	switch raise := m.Raising(); {
	case raise == nil:
		return nil
	case raise.To != nil:
		return slices.Sorted(maps.Keys(raise.To))
	}
	all := []kv.ShardID{kv.DefaultTenant}
	for _, shard := range m.Tenants {
		all = append(all, shard.ID)
	}
	return all
}

// Raising returns the raise that is not finished, or nil.
func (m *Map) Raising() *Raise {
	if r := m.System.Restored; r != nil {
		return r.Raise
	}
	return nil
}

// AskForRaise changes the map of a new plan, unless the raise of a restore is still to come.
func (m *Map) AskForRaise(planned kv.Revision) {
	if raise := m.Raising(); raise == nil || raise.Recovered {
		m.setRaise(&Raise{Recovered: true, Planned: planned})
	}
}

// ChooseRaise returns the map with first revisions for the waiting tenants that have none. The gaps
// of a recovery grow up to them, since clients may have seen those of another run of the same plan.
func (m *Map) ChooseRaise(to map[kv.ShardID]kv.Revision) Map {
	if m.Raising() == nil {
		return *m
	}
	next, raise := m.next(), *m.Raising()
	raise.To = map[kv.ShardID]kv.Revision{}
	for _, tenant := range m.Unraised() {
		raise.To[tenant] = Unchosen
		if first, ok := m.Raising().To[tenant]; ok && first != Unchosen {
			raise.To[tenant] = first
		} else if first, ok := to[tenant]; ok {
			raise.To[tenant] = first
		}
	}
	next.setRaise(&raise)
	if raise.Recovered {
		next.System.Gap.extendTo(raise.To[kv.DefaultTenant])
		for i := range next.Tenants {
			next.Tenants[i].Gap.extendTo(raise.To[next.Tenants[i].ID])
		}
	}
	return next
}

func (g *Gap) extendTo(until kv.Revision) {
	if g.Until != 0 && g.Until < until {
		g.Until = until
	}
}

// FinishRaise returns the map in which some tenants wait no longer. The raise ends with the last.
func (m *Map) FinishRaise(tenants []kv.ShardID) Map {
	if m.Raising() == nil || m.Raising().To == nil {
		return *m
	}
	next, raise := m.next(), *m.Raising()
	raise.To = maps.Clone(raise.To)
	for _, tenant := range tenants {
		delete(raise.To, tenant)
	}
	if len(raise.To) > 0 {
		next.setRaise(&raise)
		return next
	}
	next.setRaise(nil)
	if m.Raising().Recovered && *next.System.Restored == (Restored{}) {
		next.System.Restored = nil
	}
	return next
}

// setRaise replaces Restored, which other maps may share.
func (m *Map) setRaise(raise *Raise) {
	history := cmp.Or(m.System.Restored, new(Restored)).History
	m.System.Restored = &Restored{History: history, Raise: raise}
}
