package lifecycle

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// joinTimeout is how long a node tries to join, refusedTimeout how long while members refuse
	// it. They may do so while they have no leader.
	joinTimeout    = time.Minute
	refusedTimeout = 10 * time.Second
	joinInterval   = 500 * time.Millisecond
)

// JoinRequest asks the members at some addresses in turn, until one lets the node in.
type JoinRequest struct {
	Addresses []string
	// As is the member that the node claims to be. With 0 the cluster may add a new one.
	As kv.NodeID
}

// Joined is a member's consent.
type Joined struct {
	Cluster  kv.ClusterID
	Node     kv.NodeID
	Map      *placement.Map
	Founding member.Founding
}

// joining is the state of a node's attempts to join.
type joining struct {
	done *Joined
	// err is the last failure, at failedAt. Members have been refusing for refusedFor.
	err        error
	failedAt   wire.Instant
	refusedFor time.Duration
}

// errForgotRemoval is for a node without a disk that was restarted while it left.
var errForgotRemoval = kv.Because(ErrRemoved, "the node is being removed from its cluster")

// join is the step of a node that has to ask a member for its IDs. home may be nil.
func (m *Machine) join(home *Report) Step {
	var entry *placement.Node
	if home != nil {
		entry = home.entry(m.state.Self)
	}
	if entry != nil && entry.State == placement.NodeLeaving {
		if m.cfg.Volatile {
			return Step{Stop: errForgotRemoval}
		}
		entry = nil
	}
	j := &m.joining
	switch {
	case m.isRestored() && home != nil:
		return Step{Stop: kv.Invalid("data: %v runs a cluster that was restored from the same "+
			"backup, and has changed since. To join it, start with a new data directory and "+
			"--join %s. To restore it again, stop all its nodes first", home, home.address)}
	case m.isOpen():
		return Step{Stop: m.joinAtNextStart(home, entry)}
	case j.refusedFor > refusedTimeout, j.err != nil && m.since(m.began) > joinTimeout:
		return Step{Stop: kv.Invalid("join: %v", j.err)}
	case j.err != nil && m.since(j.failedAt) < joinInterval:
	case entry != nil && (entry.Peer == m.state.Self.Peer || len(m.cfg.Join) == 0):
		return Step{Join: &JoinRequest{Addresses: m.addressesOf(home), As: entry.ID}}
	case len(m.cfg.Join) > 0 && home != nil:
		return Step{Join: &JoinRequest{Addresses: m.addressesOf(home)}}
	case home == nil && m.findOldRelease() != nil: // it would add a member that it can't talk to
		m.JoinFailed(m.now, m.findOldRelease(), true)
	case len(m.cfg.Join) > 0 && !slices.ContainsFunc(m.contacts, hasCluster):
		return Step{Join: &JoinRequest{Addresses: m.cfg.Join}} // their refusals tell more
	case home != nil:
		m.JoinFailed(m.now, m.notListed(home), true)
	case len(m.contacts) == 0:
		return Step{Stop: kv.Invalid("data: %s has no data, and the cluster exists already, but "+
			"neither --initial-cluster nor --join names another node", m.cfg.Dir)}
	default:
		m.JoinFailed(m.now, m.noneFound(), false)
	}
	return Step{}
}

func hasCluster(c *contact) bool { return c.report != nil && c.report.Founding.Exists() }

// addressesOf returns where the members of a cluster answer, that of home first.
func (m *Machine) addressesOf(home *Report) []string {
	list := []string{home.address}
	for r := range m.reports() {
		if r != home && r.sameCluster(home) {
			list = append(list, r.address)
		}
	}
	return list
}

// joinAtNextStart returns the error of a process that runs under other IDs than its cluster has for
// it. It keeps the cluster's map, so the directory never founds one, and knows whom to ask.
func (m *Machine) joinAtNextStart(home *Report, entry *placement.Node) error {
	err := kv.Invalid("%v runs this node's cluster, which has changed since its founding: start "+
		"the node again, and it joins", home)
	if entry == nil && len(m.cfg.Join) == 0 {
		err = m.notListed(home)
	}
	if home.Map == nil {
		return err
	}
	named := *home.Map
	named.Nodes = home.Nodes
	return errors.Join(err, KeepMap(m.engine, &named))
}

// notListed is the error for a node that was removed, or never added (invariant 5).
func (m *Machine) notListed(home *Report) error {
	return kv.Invalid("%s is not in the cluster of %v, whose members are %s. It was removed, or "+
		"never added. Add it with etcdctl member add or miruvor node add, or give miruvor start "+
		"--join %s", m.state.Self.Name, home, ListMembers(home.Nodes), home.address)
}

// noneFound says why no address has led to the node's cluster.
func (m *Machine) noneFound() error {
	problems := []error{errors.New("no member of the cluster answers")}
	for _, c := range m.contacts {
		switch {
		case c.err != nil:
			problems = append(problems, fmt.Errorf("%s: %w", c.address, c.err))
		case hasCluster(c):
			problems = append(problems, fmt.Errorf("%v is of a cluster whose members are %s",
				c.report, ListMembers(c.report.Nodes)))
		case c.report != nil:
			problems = append(problems, fmt.Errorf("%v belongs to no cluster yet", c.report))
		}
	}
	return errors.Join(problems...)
}

// JoinFailed takes the failure of a JoinRequest. refused is true if a member has answered.
func (m *Machine) JoinFailed(now wire.Instant, err error, refused bool) {
	j := &m.joining
	if j.err == nil || j.err.Error() != err.Error() {
		m.cfg.Logger.Warn("can't join yet, and tries again", "cause", err.Error())
	}
	j.refusedFor += time.Duration(now - cmp.Or(j.failedAt, now))
	if !refused {
		j.refusedFor = 0
	}
	j.err, j.failedAt = err, now
}

// Joined takes the success of a JoinRequest.
func (m *Machine) Joined(j Joined) {
	m.cfg.Logger.Info("joins a cluster", "cluster", j.Cluster.String(), "id", uint64(j.Node),
		event.Node)
	m.joining.done, m.contacts = &j, nil
	m.desc.Cluster, m.desc.Node = j.Cluster, j.Node
	m.state = State{Cluster: j.Cluster, Self: m.cfg.Self, Founding: j.Founding, Map: j.Map}
	m.state.Self.ID = j.Node
}
