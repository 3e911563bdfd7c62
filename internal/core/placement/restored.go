package placement

import (
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Restored describes the backup from which a cluster has begun.
type Restored struct {
	// History has no ID, since that is the founding's, which the restore does not know yet.
	History kv.History `json:",omitzero"`
	// Raise is set until the revisions are above all that clients of the old cluster have seen.
	Raise *Raise `json:",omitempty"`
}

// Raise is the raising of a restored cluster's revisions. The nodes restore at different times, so
// they can choose the revisions only together, at their first start.
type Raise struct {
	// Taken is the time of the backup, zero if the file does not tell.
	Taken time.Time `json:",omitzero"`
	// To has the first revision of each tenant, the default one too. It is nil until a node has
	// chosen them, and no revision is raised before that.
	To map[kv.ShardID]kv.Revision `json:",omitempty"`
}

// Raising returns the raise that is not finished, or nil. Until then no client is served.
func (m *Map) Raising() *Raise {
	if r := m.System.Restored; r != nil {
		return r.Raise
	}
	return nil
}

// ChooseRaise returns the map with the first revisions, unless it has some already.
func (m *Map) ChooseRaise(to map[kv.ShardID]kv.Revision) Map {
	if raise := m.Raising(); raise != nil && raise.To == nil {
		return m.withRaise(&Raise{Taken: raise.Taken, To: to})
	}
	return *m
}

// FinishRaise returns the map with which a restored cluster serves.
func (m *Map) FinishRaise() Map {
	if m.Raising() == nil {
		return *m
	}
	return m.withRaise(nil)
}

func (m *Map) withRaise(raise *Raise) Map {
	next := m.next()
	next.System.Restored = &Restored{History: m.System.Restored.History, Raise: raise}
	return next
}
