package placement

import (
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Everywhere is the number of replicas with which every voting member has every shard. It is as
// many as a cluster can have nodes, so earlier versions keep it in the map and do the same.
const Everywhere = 64

// Widen returns the map in which all voting members that run and have room have all shards, if m
// asks for that. A shard that is to lose a voter drops the members that it would wait for: see
// heirs. ok is false if there is nothing to change.
func (m *Map) Widen(r *Reports) (next Map, ok bool) {
	if m.System.Replicas != Everywhere {
		return Map{}, false
	}
	next = m.next()
	c := newChoice(&next, r)
	next.all(func(s *Shard) {
		leaves := func(id kv.NodeID) bool { return !slices.Contains(s.Nodes, id) }
		if s.Merge != nil || !slices.ContainsFunc(r.votersOf(s), leaves) {
			return
		}
		if heirs := c.heirs(s, 0); len(heirs) > 0 && len(heirs) < len(s.Nodes) {
			s.Nodes, ok = heirs, true
		}
	})
	ok = c.fill(Everywhere) || ok
	return next, ok
}

// IsNarrow reports whether the system shard is not on all voting members.
func (m *Map) IsNarrow() bool { return len(m.System.Nodes) < m.Voters() }

// Voters counts the members that may vote.
func (m *Map) Voters() (count int) {
	for _, n := range m.Nodes {
		if n.State == NodeMember {
			count++
		}
	}
	return count
}

// AdoptReplicas returns the map with another number of replicas for each shard, if all nodes are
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

// replicas returns how many replicas each shard should have. While nobody knows, it is as many as
// the system shard has.
func (m *Map) replicas(r *Reports) int { return cmp.Or(m.knownReplicas(r), len(m.System.Nodes)) }

// knownReplicas returns the setting that all nodes share, else the number of the map, else the
// setting of the oldest node, else 0. A node that joins may have the default, and so must not
// decide by itself. Everywhere takes no replica away, so it does not wait for a minority that is
// down.
func (m *Map) knownReplicas(r *Reports) int {
	var settings []int
	everywhere, numbered := 0, false
	for _, n := range m.Nodes {
		switch st := r.answered[n.ID]; {
		case n.State == NodeGone:
		case st != nil && st.Everywhere:
			settings = append(settings, Everywhere)
			everywhere++
		case st != nil:
			settings, numbered = append(settings, st.Replicas), true
		case n.State == NodeMember: // others may be switched off
			settings = append(settings, 0)
		}
	}
	if len(settings) == 0 {
		return m.System.Replicas
	}
	if !numbered && 2*everywhere > len(settings) {
		return Everywhere
	}
	if slices.Min(settings) == slices.Max(settings) {
		return cmp.Or(settings[0], m.System.Replicas)
	}
	return cmp.Or(m.System.Replicas, settings[0])
}
