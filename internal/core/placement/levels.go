package placement

import (
	"cmp"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Levels is what a node knows of the feature levels in its cluster, besides the map.
type Levels struct {
	// Self is the node. Told has its level, and those that peers have told since its start.
	Self kv.NodeID
	Told map[kv.NodeID]wire.Level
	// Founders are the members as long as the map lists none.
	Founders []kv.NodeID
	// Founding is the level with which the cluster began, 0 if unknown.
	Founding wire.Level
}

// Lowest returns the level of a cluster with this map: the lowest of all its members.
func (l *Levels) Lowest(m *Map) wire.Level {
	lowest := l.Told[l.Self]
	for _, node := range l.Members(m) {
		lowest = min(lowest, l.of(m, node))
	}
	return lowest
}

// of returns a node's level: what it has told, or else what the map has recorded, or else that of
// the founding. A node below the previous release is refused, so it can't return with less.
func (l *Levels) of(m *Map, node kv.NodeID) wire.Level {
	if level, told := l.Told[node]; told {
		return level
	}
	return max(cmp.Or(m.System.Level, l.Founding), feature.Previous)
}

// Members returns the nodes of a cluster with this map.
func (l *Levels) Members(m *Map) (ids []kv.NodeID) {
	if len(m.Nodes) == 0 {
		return l.Founders
	}
	for _, n := range m.Nodes {
		if n.State != NodeGone {
			ids = append(ids, n.ID)
		}
	}
	return ids
}
