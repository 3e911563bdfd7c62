package placement

import (
	"cmp"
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
	// To has the first revision of each tenant, the default one too. It is nil until a node has
	// chosen them, and no revision is raised before that.
	To map[kv.ShardID]kv.Revision `json:",omitzero"`
}

// Raising returns the raise that is not finished, or nil. Until then no client is served.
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

// ChooseRaise returns the map with the first revisions, unless it has some already. The gaps of a
// recovery grow up to them, since clients may have seen those of another run of the same plan.
func (m *Map) ChooseRaise(to map[kv.ShardID]kv.Revision) Map {
	if m.Raising() == nil || m.Raising().To != nil {
		return *m
	}
	next, raise := m.next(), *m.Raising()
	raise.To = to
	next.setRaise(&raise)
	if raise.Recovered {
		next.System.Gap.extendTo(to[kv.DefaultTenant])
		for i := range next.Tenants {
			next.Tenants[i].Gap.extendTo(to[next.Tenants[i].ID])
		}
	}
	return next
}

func (g *Gap) extendTo(until kv.Revision) {
	if g.Until != 0 && g.Until < until {
		g.Until, g.Skipped = until, g.Skipped+until-g.Until
	}
}

// FinishRaise returns the map with which a restored cluster serves.
func (m *Map) FinishRaise() Map {
	if m.Raising() == nil {
		return *m
	}
	next := m.next()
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
