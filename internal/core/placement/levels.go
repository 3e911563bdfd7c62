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

// Support returns what a cluster with this map may use. It visits all shards.
func (l *Levels) Support(m *Map) feature.Support {
	s, least := feature.All(l.Told[l.Self]), wire.Level(0)
	if len(m.Nodes) > 0 {
		least = feature.MapChanges.Level() // otherwise no node could have joined or left
	}
	for node := range m.Copies() {
		s.Add(feature.Replicas, max(l.of(m, node), least))
	}
	// A founder that joins again gets the first map with the nodes listed.
	changed := len(m.Nodes) > 0 && m.Version() > 1
	for _, node := range l.Members(m) {
		scope := feature.Members
		if _, told := l.Told[node]; told || !changed {
			scope = feature.Running
		}
		s.Add(scope, l.of(m, node))
	}
	return s
}

// of returns a node's level: what it has told, or else what the map has recorded, or else that of
// the founding.
func (l *Levels) of(m *Map, node kv.NodeID) wire.Level {
	if level, told := l.Told[node]; told {
		return level
	}
	return cmp.Or(m.System.Level, l.Founding)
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

// NewFeatures returns the features that m begins to use, if it replaces the map before.
func (m *Map) NewFeatures(before *Map) (list []feature.Feature) {
	// Later changes are as safe as the first one, even if a node is lost or was never started.
	if len(before.Nodes) == 0 {
		list = append(list, feature.MapChanges)
	}
	if m.PlansMore(before) {
		list = append(list, feature.Splits)
	}
	if m.PlansMerge() && !before.PlansMerge() {
		list = append(list, feature.Merges)
	}
	if m.Format() > before.Format() {
		list = append(list, feature.WithFormat(m.Format()))
	}
	return list
}

// Format returns the least format that the data directories of the cluster have, because of the
// features that it has used. Releases that lack the format are refused.
func (m *Map) Format() int {
	if m.System.LastTenant != 0 {
		return max(m.System.Format, feature.Tenants.Format())
	}
	return m.System.Format
}

// Use returns the map that must be stored before the first use of a feature with a format.
func (m *Map) Use(f feature.Feature) Map {
	if m.Format() >= f.Format() {
		return *m
	}
	next := m.next()
	next.System.Format = f.Format()
	return next
}
