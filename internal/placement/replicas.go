package placement

import (
	"cmp"
	"slices"
)

// AdoptReplicas returns the map with another number of copies for each shard, if all nodes are
// set to that, or if m lacks the number and a node tells it. ok is false otherwise.
func (m *Map) AdoptReplicas(r *Reports) (next Map, ok bool) {
	replicas := m.knownReplicas(r)
	if replicas == m.System.Replicas {
		return Map{}, false
	}
	next = m.next()
	next.System.Replicas = replicas
	return next, true
}

// replicas returns how many copies each shard should have. While nobody knows, it is as many as
// the system shard has.
func (m *Map) replicas(r *Reports) int { return cmp.Or(m.knownReplicas(r), len(m.System.Nodes)) }

// knownReplicas returns the setting that all nodes share, else the number of the map, else the
// setting of the oldest node, else 0. A node that joins may have the default, and so must not
// decide by itself.
func (m *Map) knownReplicas(r *Reports) int {
	var settings []int
	for _, n := range m.Nodes {
		switch st := r.answered[n.ID]; {
		case n.State == NodeGone:
		case st != nil:
			settings = append(settings, st.Replicas)
		case n.State == NodeMember: // others may be switched off
			settings = append(settings, 0)
		}
	}
	if len(settings) == 0 {
		return m.System.Replicas
	}
	if slices.Min(settings) == slices.Max(settings) {
		return cmp.Or(settings[0], m.System.Replicas)
	}
	return cmp.Or(m.System.Replicas, settings[0])
}
