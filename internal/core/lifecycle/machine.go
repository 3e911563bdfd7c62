package lifecycle

import (
	"log/slog"
	"time"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Settings are what a process was started with.
type Settings struct {
	// Self has the name, the addresses, and a random incarnation for a new directory.
	Self wire.Node
	// Cluster, Founders and First are the ID, the nodes and the map of a new cluster.
	Cluster  kv.ClusterID
	Founders []wire.Node
	First    *placement.Map
	// Token is a hash of the cluster's token, 0 for none.
	Token uint64
	// Join has peer addresses of a cluster of which the node may become a new member.
	Join []string
	// MayFound is false if the cluster must exist already.
	MayFound bool
	// ByQuorum lets any quorum of the founders found the cluster, as in etcd. A founder then also
	// waits while another cluster runs at their addresses, which may be rebuilt node by node.
	ByQuorum bool
	// OnlyJoins is true if the settings do not even name the founders.
	OnlyJoins bool
	// NeedsBackup is true if only restored directories may found the cluster.
	NeedsBackup bool
	// Reachable is true if other machines can connect to the node.
	Reachable bool
	// Volatile is true if the directory ends with the process.
	Volatile bool
	// Dir names the directory in errors.
	Dir    string
	Logger *slog.Logger
}

// Status is what a running node knows besides the machine.
type Status struct {
	// WallTime is in Unix nanoseconds, and not 0.
	WallTime int64
	// Map is the node's current map.
	Map *placement.Map
	// HasLeader is true while the node knows a leader of the system shard.
	HasLeader bool
	// Drained is true if the workers run and have no replica. It counts only for a leaving node.
	Drained  bool
	Refusals []Refusal
}

// Step is what the node has to do next. The zero Step is to go on as before.
type Step struct {
	// Ask has addresses to ask for a Report. Pass each result to Answered.
	Ask []string
	// Join is a request to send. Pass the result to Joined or JoinFailed before the next step.
	Join *JoinRequest
	// Resume is the newest map of all survivors, for recovery.Resume. Then call Load again.
	Resume *placement.Map
	// Open is to be stored durably. Then call Machine.Open, and listen for peers.
	Open *Description
	// Map is newer than the node's.
	Map *placement.Map
	// Moved are members, with addresses at which they may run.
	Moved []wire.Node
	// Stop ends the node. Send goes out before.
	Stop error
	Send []member.Greeting
}

// Machine is the life of one process. One goroutine uses it.
type Machine struct {
	cfg        Settings
	desc       Description
	state      State
	began, now wire.Instant
	contacts   []*contact
	// aliases are other addresses than its own at which the process has reached itself.
	aliases map[string]bool
	joining joining
	// foundsAlone is member.Identity.FoundsAlone.
	foundsAlone bool
	// engine and member are nil until Open.
	engine engine.Engine
	member *member.Member
	opened wire.Instant
	// fork is the evidence of a fork that a peer has passed on, "" for none.
	fork string
	// suspended is recovery.IsSuspended. awaited is the last logged list of survivors to ask.
	suspended bool
	awaited   string
}

// New returns the machine of a process. If its directory is not new, call Load next.
func New(now wire.Instant, cfg Settings) *Machine {
	m := &Machine{
		cfg: cfg, began: now, now: now, aliases: map[string]bool{},
		desc:  Description{Cluster: cfg.Cluster, Name: cfg.Self.Name},
		state: State{Cluster: cfg.Cluster, Self: cfg.Self, Map: cfg.First, founders: cfg.Founders},
	}
	m.state.Self.ID = m.founderID()
	return m
}

// State returns a snapshot, which other goroutines may read.
func (m *Machine) State() State { return m.state }

// Member returns the node's membership, nil before Open.
func (m *Machine) Member() *member.Member { return m.member }

// StepInterval is the longest time between two calls of Next. SettledStepInterval is that for a
// member that knows its role and a leader, and is not leaving.
const StepInterval, SettledStepInterval = 100 * time.Millisecond, 500 * time.Millisecond

// Next returns the next step. Call it after each other input too. Before Open, st is zero.
func (m *Machine) Next(now wire.Instant, st Status) Step {
	m.now, m.state.HasLeader = now, st.HasLeader
	if st.Map != nil && st.Map.NewerThan(m.state.Map) {
		m.state.Map = st.Map
	}
	ask := m.updateContacts(&st)
	step := m.decide(&st)
	step.Ask = ask
	return step
}

func (m *Machine) decide(st *Status) Step {
	if evidence := m.findFork(); evidence != "" {
		return m.stopAsFork(evidence)
	}
	if err := m.reasonToStop(st); err != nil {
		return Step{Stop: err}
	}
	switch {
	case m.joining.done != nil && !m.isOpen():
		return m.open()
	case m.state.Role == wire.RoleUndecided:
		return m.seekCluster(st)
	case m.isOpen():
		return m.followPeers(st)
	case m.suspended:
		return m.gatherMaps()
	case m.awaitsAnswers(restartWait):
		return Step{}
	}
	return m.open()
}

// restartWait is how long a restart waits for answers, of which one may stop it.
const restartWait = 200 * time.Millisecond

func (m *Machine) open() Step { return Step{Open: new(m.desc)} }

func (m *Machine) isOpen() bool { return m.member != nil }

func (m *Machine) since(t wire.Instant) time.Duration { return time.Duration(m.now - t) }

// followPeers takes the map and addresses from reports of peers. A node that was down needs them
// if the others have moved or were replaced meanwhile.
func (m *Machine) followPeers(st *Status) (step Step) {
	if st.HasLeader {
		return step
	}
	for r := range m.reports() {
		if !m.state.isPeer(r) {
			continue
		}
		step.Moved = append(step.Moved, r.Node)
		// After a recovery without a plan, an unknown node may have a map that was given up.
		if !m.state.Lost.NamesPeers() && r.Map != nil && r.Map.NewerThan(m.state.Map) &&
			r.Map.Node(m.state.Self.ID) != nil {
			// A node that has yet to apply a plan must keep its map, or the plan would be stale.
			err := m.state.CheckRecovered(r.planned, m.engine)
			if err != nil && !r.Map.IsGone(m.state.Self.ID) {
				return Step{Stop: err}
			}
			m.cfg.Logger.Info("has missed changes of the cluster, and learns them from another "+
				"node", "address", r.address)
			step.Map, m.state.Map = r.Map, r.Map
		}
	}
	return step
}
