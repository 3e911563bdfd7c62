package lifecycle

import (
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// loadRecovery reads what a recovery without a plan has left.
func (m *Machine) loadRecovery(e engine.Reader) (err error) {
	if m.suspended, err = recovery.IsSuspended(e); err == nil {
		m.state.Lost, err = member.LoadLost(e)
	}
	return err
}

// survivors returns the other members that no recovery has declared lost.
func (m *Machine) survivors() []placement.Node {
	s := &m.state
	return slices.DeleteFunc(s.Others(), func(n placement.Node) bool {
		return s.Lost.Has(n.ID, s.Met[n.ID]) || n.Peer == "" || n.Peer == s.Self.Peer
	})
}

// gatherMaps waits for the maps of all survivors. One that the node has never met is asked only
// once: it may never have run, or be lost under a name that the recovery did not know.
func (m *Machine) gatherMaps() Step {
	s := &m.state
	for r := range m.reports() {
		if s.isPeer(r) && r.version() > s.Map.Version() {
			s.Map = r.Map
		}
	}
	var silent []string
	for _, n := range m.survivors() {
		switch c := m.contact(n.Peer); {
		case c == nil || !c.tried:
			return Step{}
		case !c.hasReported && s.Met[n.ID] != 0:
			silent = append(silent, n.Name)
		}
	}
	if len(silent) == 0 {
		return m.resume()
	}
	if names := strings.Join(silent, ","); names != m.awaited {
		m.awaited = names
		m.cfg.Logger.Warn("waits for other survivors, which may have a newer shard map. Start "+
			"them, or stop this node and add them to miruvor recover --lost", "nodes", names)
	}
	return Step{}
}

func (m *Machine) resume() Step {
	s := &m.state
	isLost := func(id kv.NodeID) bool { return s.Lost.Has(id, s.Met[id]) }
	for r := range m.reports() {
		if !s.isPeer(r) || r.Map == nil {
			continue
		}
		if err := recovery.CheckSurvivor(r.Map, s.Map, isLost); err != nil {
			return Step{Stop: err}
		}
	}
	return Step{Resume: s.Map}
}
