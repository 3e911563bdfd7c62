package lifecycle

import (
	"errors"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// ErrNotRestored means that a cluster begins with a backup, and no founder has it.
var ErrNotRestored = errors.New("the cluster begins with a backup, " +
	"which was not restored into this data directory")

// ErrNotReplaced means that the cluster which a restore or a recovery replaces still serves.
var ErrNotReplaced = kv.Invalid("the old cluster still serves")

// leaderGrace is longer than a node believes in a leader after the loss of its majority.
const leaderGrace = 3 * time.Second

func (m *Machine) isRestored() bool { return m.desc.Origin != "" }

func (m *Machine) lacksBackup() bool { return m.cfg.NeedsBackup && !m.isRestored() }

// firstMap returns the map with which the node's cluster begins.
func (m *Machine) firstMap() *placement.Map {
	if m.isRestored() && len(m.state.Map.Nodes) == 0 {
		return m.state.Map // it has the backup's tenants
	}
	return m.cfg.First
}

// replacesCluster reports whether a restore or a recovery has made the node's cluster.
func (m *Machine) replacesCluster() bool { return m.isRestored() || m.state.Founding.Restored }

// checkRestore stops a node if a restore or a recovery would leave more than one cluster. Forgotten
// nodes of the old one are only refused, as long as they have no majority.
func (m *Machine) checkRestore() error {
	s := &m.state
	isFirstStart := m.isRestored() && !s.Founding.Exists()
	if isFirstStart && m.cfg.OnlyJoins && !m.foundsAlone {
		return kv.Invalid("data: %s was restored as a cluster of its own, but the settings join "+
			"another. Start only one restored node, the first time without --join and "+
			"--initial-cluster-state, and the others with empty directories", m.cfg.Dir)
	}
	for _, c := range m.contacts {
		switch r := c.report; {
		case r == nil || r.Cluster == s.Cluster || !r.HasLeader || c.steadyFor < leaderGrace:
		case isFirstStart && m.isFounderAddress(r.address) && sameBackup(r.Origin, m.desc.Origin):
			return kv.Invalid("data: %v serves the same backup, restored with other settings. To "+
				"join it, start with a new data directory and --join %s. Or stop it, and restore "+
				"all nodes with the same --initial-cluster and --bump-revision", r, r.address)
		case s.Founding.Restored && m.isEarlier(r) && lists(r.Nodes, s.Self) &&
			m.sharesToken(r, s.Founding.Token) && m.sharesMachines(r):
			return kv.Because(ErrNotReplaced, "this node's cluster was restored or recovered, but "+
				"%v still serves the old one, of which this node is a member. Stop the nodes of "+
				"the old cluster for good, and start this one again", r)
		}
	}
	return nil
}

func sameBackup(origin, other string) bool {
	backup, _, _ := strings.Cut(origin, ";")
	return strings.HasPrefix(other, backup+";")
}
