package lifecycle

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

var (
	// ErrRemoved is the cause of a node's end if it is no member of its cluster any more.
	ErrRemoved = kv.Invalid("the node was removed")
	// ErrLeft is ErrRemoved by the node's own map.
	ErrLeft = kv.Because(ErrRemoved, "the node has left the cluster, and its data directory is "+
		"of no use any more. To have it join again, start it with an empty one, and with --join")
	// ErrDropped is ErrRemoved by a peer's word. One is enough: nothing takes a removal back.
	ErrDropped = kv.Because(ErrRemoved, "the node has left the cluster, or miruvor recover has "+
		"taken it as lost: it can't run with this data directory any more. To have it join again, "+
		"start it with an empty one, and with --join")
)

// Refusal says that the node at a member's address refuses this one.
type Refusal struct {
	By     wire.Node
	Reason string
	// For is how long it has been refusing.
	For time.Duration
	// AsCopy is true if it is connected to another process with this node's directory.
	AsCopy bool
	// WasAccepted is true if it has accepted this process before.
	WasAccepted bool
}

// String names the member and the reason.
func (r Refusal) String() string {
	return fmt.Sprintf("%s at %s: %s", r.By.Name, r.By.Peer, r.Reason)
}

const (
	// refusalGrace is how long peers may refuse a process before it stops. They accept it sooner if
	// its predecessor has just died.
	refusalGrace = 4 * time.Second
	// lateRefusalGrace is the same for a process that they have accepted before. Their map may be
	// older than its own. And of two processes with one directory, the new one stops first.
	lateRefusalGrace = 30 * time.Second
)

func (m *Machine) reasonToStop(st *Status) error {
	return cmp.Or(m.checkLeft(st), m.checkRestore(), m.checkJoinSetting(), m.checkRefusals(st))
}

// checkLeft stops a node that was removed. It ends once it is drained, before the others drop it
// from the map: until then it can finish the requests of its clients.
func (m *Machine) checkLeft(st *Status) error {
	s := &m.state
	if s.Role == wire.RoleUndecided || len(s.Map.Nodes) == 0 {
		return nil
	}
	self := s.Map.Node(s.Self.ID)
	if self == nil || self.State == placement.NodeGone ||
		self.State == placement.NodeLeaving && st.Drained && !s.Map.PlansMerge() {
		return ErrLeft
	}
	return nil
}

// isAlone reports whether the node has data, and its cluster has never had another node.
func (m *Machine) isAlone() bool {
	return len(m.state.Nodes()) == 1 && (m.state.Role != wire.RoleUndecided || m.isRestored())
}

// checkJoinSetting stops a cluster of one node that is told to join another: it would serve its own
// data to the clients of that one.
func (m *Machine) checkJoinSetting() error {
	if !m.isAlone() {
		return nil
	}
	s := &m.state
	for r := range m.reports() {
		// A cluster that began empty after this one does not stop it (invariant 4), unless this
		// very start is the attempt to join it.
		beganEmpty := !r.Founding.Restored && s.Founding.Exists() &&
			r.Founding.Time > s.Founding.Time
		isAttempt := m.since(m.began) < startTime && !s.Founding.Restored
		if slices.Contains(m.cfg.Join, r.address) && r.Cluster != s.Cluster &&
			(!beganEmpty || isAttempt) && (r.HasLeader || !m.replacesCluster()) {
			return kv.Invalid("join: %s holds a cluster of its own, %v, but %s belongs to cluster "+
				"%v. To join that one, give a new data directory. To go on alone, leave out --join",
				m.cfg.Dir, s.Cluster, r.address, r.Cluster)
		}
	}
	return nil
}

// checkRefusals stops a node that runs twice, or that so many members refuse that the others are no
// majority. For the first, one peer is enough, or each process might find a majority of its own.
func (m *Machine) checkRefusals(st *Status) error {
	var counted []Refusal
	for _, r := range st.Refusals {
		accepted := r.WasAccepted || !r.AsCopy && len(m.member.Peers()) > 0
		switch {
		case r.For <= refusalGrace, accepted && r.For <= lateRefusalGrace:
		case r.AsCopy:
			return kv.Invalid("%s runs twice: %s is connected to another process with the same "+
				"data directory, or a copy of it, as on a cloned machine. To add a node, start it "+
				"with its own name, an empty directory and --join. To move %[1]s, stop it first, "+
				"and then move its directory", m.state.Self.Name, r.By.Name)
		case m.counts(r.By.Peer):
			counted = append(counted, r)
		}
	}
	switch {
	case len(counted) == 0 || st.HasLeader || 2*len(counted) <= len(m.state.Others()):
		return nil
	case m.state.mayHaveData() || m.isRestored():
		return kv.Invalid("the other nodes refuse this one. %v. Keep its data directory until "+
			"the cluster works without it", counted[0])
	}
	return refusedAsNew(counted[0].String())
}

// counts reports whether the refusal at an address may stop this node. If that has data, it must
// come from a peer, or from a cluster that was restored or recovered in the place of this one.
func (m *Machine) counts(address string) bool {
	c := m.addContact(address)
	r := c.report
	switch {
	case r != nil && (!r.Founding.Exists() || c.steadyFor < refusalGrace):
		return false // the refusal may be that of its predecessor
	case !m.state.mayHaveData() && !m.isRestored():
		return r != nil || !c.hasReported
	case r == nil:
		return false
	}
	return m.state.isPeer(r) || r.Founding.Restored && r.Cluster != m.state.Cluster &&
		r.Founding.Time >= m.state.Founding.Time
}

// refusedAsNew is the error of a node without data that the others refuse.
func refusedAsNew(reason string) error {
	return kv.Invalid("the other nodes refuse this one. %s. To add a node to a cluster, start it "+
		"with --join and the peer address of a member, in an empty data directory: this start has "+
		"written to it. If this node is a member, start it with the name, initial-cluster, "+
		"initial-cluster-token, initial-shards, split-at and replicas that the cluster was "+
		"created with", reason)
}

// CheckRecovered returns an error, which stops the node, if the engine has a replica from before a
// recovery that a peer has told of. A directory that has replaced a lost one has none.
func (s *State) CheckRecovered(recovered member.Recovered, e engine.Reader) error {
	if s.Role == wire.RoleUndecided {
		return nil // it discards what was restored into it
	}
	for shard, epoch := range recovered.All() {
		if shard == member.AllShards {
			if err := recovery.CheckApplied(e, epoch, recovered.LastTenant()); err != nil {
				return err
			}
		}
		switch d, last, err := replica.Stored(e, shard); {
		case errors.Is(err, replica.ErrNoState):
		case err != nil:
			return err
		case last != 0 && d.MemberEpoch < epoch:
			return ErrDropped
		}
	}
	return nil
}
