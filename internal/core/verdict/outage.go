package verdict

import (
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// Outage explains why a change of the map has failed, by the members that one node does not reach.
type Outage struct {
	// Map must list the nodes.
	Map  *placement.Map
	Runs func(kv.NodeID) bool
}

// absent is NameAbsent for the members that don't run, of some nodes or, with nil, of all.
func (o Outage) absent(among []kv.NodeID) string {
	var names []string
	for _, n := range o.Map.Nodes {
		counts := n.State != placement.NodeGone && (among == nil || slices.Contains(among, n.ID))
		if counts && !o.Runs(n.ID) {
			names = append(names, kv.NodeName(n.ID, n.Name))
		}
	}
	return NameAbsent(names)
}

// ExplainWait names those of some nodes that don't run, if err says that a change of their shards
// has to wait.
func (o Outage) ExplainWait(err error, nodes []kv.NodeID) error {
	waits := errors.Is(err, kv.ErrConflict) || errors.Is(err, kv.ErrTimeout) ||
		errors.Is(err, kv.ErrNoLeader)
	if !waits || o.absent(nodes) == "" {
		return err
	}
	return fmt.Errorf("%s; %w", o.absent(nodes), err)
}

// ExplainNoMajority says what to do if a node could not be removed or drained because the system
// shard has no quorum. It drops the text of err, which may advise a removal.
func (o Outage) ExplainNoMajority(err error, node kv.NodeID) error {
	outcome := ", and no node can be removed or drained"
	if errors.Is(err, kv.ErrUncertain) {
		outcome = ". The change may still be made once it has one"
	} else if !errors.Is(err, kv.ErrNoLeader) && !errors.Is(err, kv.ErrTimeout) {
		return err
	}
	if o.Map.Node(node) == nil || HasMajority(o.Map.System.Nodes, o.Runs) {
		return err
	}
	return kv.Because(err, "%s, so shard 0, the system shard, has no majority%s. %s",
		o.absent(o.Map.System.Nodes), outcome, AdviceNoMajority)
}
