package node

import (
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

// absent says which nodes are not connected to this one, of those for which among is true. It
// is "" if all are.
func (a *clusterAdmin) absent(among func(kv.NodeID) bool) string {
	var names []string
	for _, n := range a.nodes() {
		if among(n.ID) && !a.node.isRunning(n.ID) {
			names = append(names, kv.NodeName(n.ID, n.Name))
		}
	}
	return overview.NameAbsent(names)
}

// explainNotReady names the nodes for which the system shard may have refused a map, since it
// does not know their versions.
func (a *clusterAdmin) explainNotReady(err error) error {
	absent := a.absent(func(kv.NodeID) bool { return true })
	switch {
	case absent == "" || a.threads.get() == nil:
		return err
	case a.shards.Map().IsFirst():
		return kv.Because(kv.ErrNotReady, "%s, and the first change of nodes or shards needs "+
			"all nodes that the cluster began with. Instead of one that is lost, start a node "+
			"with its name and an empty directory", absent)
	}
	return fmt.Errorf("%s; %w", absent, err)
}

// explainWait names those of the nodes that are not connected, if err says that a change of
// their shards has to wait.
func (a *clusterAdmin) explainWait(err error, nodes []kv.NodeID) error {
	if !errors.Is(err, kv.ErrConflict) && !errors.Is(err, kv.ErrTimeout) &&
		!errors.Is(err, kv.ErrNoLeader) {
		return err
	}
	absent := a.absent(func(id kv.NodeID) bool { return slices.Contains(nodes, id) })
	if absent == "" {
		return err
	}
	return fmt.Errorf("%s; %w", absent, err)
}

// explainNoMajority says what to do if a node could not be removed or drained because the system
// shard lacks a majority. It drops the refusal by this node's map, which may advise a removal.
func (a *clusterAdmin) explainNoMajority(err error, node kv.NodeID) error {
	uncertain := errors.Is(err, kv.ErrUncertain)
	if !uncertain && !errors.Is(err, kv.ErrNoLeader) && !errors.Is(err, kv.ErrTimeout) {
		return err
	}
	m := a.namedMap()
	down := slices.DeleteFunc(slices.Clone(m.System.Nodes), a.node.isRunning)
	if m.Node(node) == nil || 2*len(down) < len(m.System.Nodes) {
		return err
	}
	cause := a.absent(func(id kv.NodeID) bool { return slices.Contains(down, id) }) +
		", so shard 0, the system shard, has no majority"
	if uncertain {
		return kv.Because(err, "%s. The change may still be made once it has one. %s", cause,
			overview.AdviceNoMajority)
	}
	return kv.Because(err, "%s, and no node can be removed or drained. %s", cause,
		overview.AdviceNoMajority)
}

// nodesAround returns the nodes of the shard that has a key, and of the one that ends there.
func (a *clusterAdmin) nodesAround(key []byte) []kv.NodeID {
	var nodes []kv.NodeID
	for _, s := range a.shards.Map().Shards {
		if s.Range.Contains(key) || slices.Equal(s.Range.End, key) {
			nodes = append(nodes, s.Nodes...)
		}
	}
	return nodes
}
