package lifecycle

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// Newcomer is a node that is to become a member.
type Newcomer struct {
	Name, Peer string
	Learner    bool
	// Joins is true if the node itself asks, Unnamed if nobody has chosen its name.
	Joins, Unnamed bool
	// As is JoinRequest.As.
	As kv.NodeID
}

// Admit returns the map that has the newcomer, and its ID there. That is m itself if a member joins
// again at its address. runs reports whether a member is running. reports is called only for a new
// member.
func (n Newcomer) Admit(
	m *placement.Map, runs func(kv.NodeID) bool, reports func() (*placement.Reports, error),
) (next placement.Map, id kv.NodeID, err error) {
	isGone := func(n placement.Node) bool { return n.State == placement.NodeGone }
	switch known, err := n.find(m, runs); {
	case err != nil:
		return next, 0, err
	case known != nil && known.Name == n.Name && known.Peer == n.Peer:
		return *m, known.ID, nil
	case known != nil:
		next, err = m.Rename(known.ID, n.Name, n.Peer)
		return next, known.ID, err
	case len(slices.DeleteFunc(slices.Clone(m.Nodes), isGone)) >= placement.Everywhere:
		return next, 0, kv.Invalid("the cluster has %d nodes, the maximum", placement.Everywhere)
	}
	r, err := reports()
	if err != nil {
		return next, 0, err
	}
	join := m.Join
	if n.Learner {
		join = m.JoinAsLearner
	}
	if next, err = join(n.Name, n.Peer, r); err != nil {
		return next, 0, err
	}
	return next, next.Nodes[len(next.Nodes)-1].ID, nil
}

// find returns the member whose place the newcomer takes, nil if it is a new one, or why it is
// refused.
func (n Newcomer) find(m *placement.Map, runs func(kv.NodeID) bool) (*placement.Node, error) {
	known, err := m.Find(n.Name, n.Peer)
	switch {
	case err != nil:
		return nil, err
	case n.As != 0 && (known == nil || known.ID != n.As):
		return nil, kv.Because(kv.ErrNodeNotFound, "%s was removed", n.Name)
	case known == nil:
	case known.State == placement.NodeLeaving:
		return nil, kv.Because(kv.ErrNodeExists, "the node %s is leaving the cluster; wait until "+
			"it has left, or take another name", known.Name)
	case !n.Joins:
		return nil, kv.Because(kv.ErrNodeExists, "node %q has the address %s already",
			known.Name, known.Peer)
	case known.Name == n.Name && known.Peer == n.Peer:
	case runs(known.ID):
		return nil, kv.Because(kv.ErrNodeExists, "the name %s is taken by the node at %s, which "+
			"runs; give this one its own name with --name", known.Name, known.Peer)
	case known.Name == n.Name && n.Unnamed:
		return nil, kv.Because(kv.ErrNodeExists, "the name %s is taken by the node at %s; give "+
			"this one its own name with --name. If it is to replace that node, start it with "+
			"--name %[1]s", known.Name, known.Peer)
	}
	return known, nil
}
