package node

import (
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/overview"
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
	case len(a.shards.Map().Nodes) == 0:
		return kv.Because(kv.ErrNotReady, "%s, and the first change of nodes or shards needs "+
			"all nodes that the cluster began with", absent)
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
