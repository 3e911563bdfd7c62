package placement

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// MoveCopy returns the map that moves a replica of a shard as an operator requests, by the
// planner's rules for nodes that get replicas. It returns m itself if the map has the move
// already. warning names a drawback of the move, "" for none.
func (m *Map) MoveCopy(mv Move, r *Reports) (next Map, warning string, err error) {
	next = m.next()
	s := next.Shard(mv.Shard)
	if s == nil {
		return Map{}, "", kv.Invalid("there is no shard %d", uint32(mv.Shard))
	}
	if s.Merge != nil {
		return Map{}, "", kv.Invalid("shard %d is to be merged into shard %d, and follows its "+
			"copies: move that one", uint32(s.ID), uint32(s.Merge.Into))
	}
	if m.Node(mv.From) == nil || m.IsGone(mv.From) {
		return Map{}, "", kv.ErrNodeNotFound
	}
	at := slices.Index(s.Nodes, mv.From)
	switch {
	case at < 0 && slices.Contains(s.Nodes, mv.To):
		return *m, "", nil
	case at < 0 && slices.Contains(r.votersOf(s), mv.From):
		return Map{}, "", kv.Invalid("%s is losing its copy of shard %d already, which %s",
			m.NameOf(mv.From), uint32(mv.Shard), m.whereIs(s, r))
	case at < 0:
		return Map{}, "", kv.Invalid("%s has no copy of shard %d, which %s",
			m.NameOf(mv.From), uint32(mv.Shard), m.whereIs(s, r))
	}
	if err := m.checkMove(s, mv, r); err != nil {
		return Map{}, "", err
	}
	s.Nodes = slices.Clone(s.Nodes)
	s.Nodes[at] = mv.To
	next.followTargets()
	return next, m.zoneWarning(s, mv, r), next.Validate()
}

// PrepareLeader returns the map in which a voting member has the system shard, so that it can lead
// the cluster. It takes the place of a node that is down, else of one in its zone, and of the
// leader only if there is no other. It returns m itself if the member has the shard.
func (m *Map) PrepareLeader(to kv.NodeID, r *Reports) (Map, error) {
	st, led := r.answered[to], r.leaders[kv.SystemShard]
	switch n := m.Node(to); {
	case slices.Contains(m.System.Nodes, to):
		return *m, nil
	case n == nil || n.State != NodeMember || st == nil:
		return Map{}, kv.Because(kv.ErrBadTransferee, "%s is no voting member that runs",
			m.NameOf(to))
	}
	next := m.next()
	next.System.Nodes = append(slices.Clone(m.System.Nodes), to)
	if len(next.System.Nodes) <= m.replicas(r) {
		return next, next.Validate()
	}
	worth := func(id kv.NodeID) int {
		switch other := r.answered[id]; {
		case other == nil:
			return 0
		case led != nil && led.Leader == id:
			return 3
		case other.Zone == st.Zone:
			return 1
		}
		return 2
	}
	from := slices.MinFunc(m.System.Nodes, func(a, b kv.NodeID) int { return worth(a) - worth(b) })
	at := slices.Index(m.System.Nodes, from)
	next.System.Nodes = slices.Delete(next.System.Nodes, at, at+1)
	return next, next.Validate()
}

// checkMove checks that a node can take a replica, and that the shard is not changing
// already.
func (m *Map) checkMove(s *Shard, mv Move, r *Reports) error {
	to, shard, name := m.Node(mv.To), uint32(s.ID), m.NameOf(mv.To)
	st := r.answered[mv.To]
	switch {
	case to == nil || to.State == NodeGone:
		return kv.ErrNodeNotFound
	case slices.Contains(s.Nodes, mv.To) && slices.Contains(r.votersOf(s), mv.To):
		return kv.Invalid("%s has a copy of shard %d already", name, shard)
	case slices.Contains(s.Nodes, mv.To):
		return kv.Invalid("%s is to have a copy of shard %d already, which %s", name, shard,
			m.whereIs(s, r))
	case to.State == NodeLeaving:
		return kv.Invalid("%s is leaving the cluster, it gets no copies", name)
	case to.State == NodeLearner:
		return kv.Invalid("%s is a learner: promote it first", name)
	case to.State == NodeDrained:
		return kv.Invalid("%s is drained, it gets no copies", name)
	case st == nil:
		return kv.Because(kv.ErrNotReady, "%s does not answer, it gets no copies", name)
	case st.Storage.Slow:
		return kv.Because(kv.ErrNotReady, "the disk of %s is slow, it gets no copies", name)
	case !r.isFit(mv.To):
		return kv.Because(kv.ErrNotReady, "%s has a fault, it gets no copies: see the status", name)
	case !r.hasRoom(mv.To, m, s):
		return kv.Because(kv.ErrNoSpace, "%s has no room for a copy of shard %d", name, shard)
	case r.leaders[s.ID] == nil:
		return kv.Because(kv.ErrNoLeader, "shard %d has no leader, so its copies can't move", shard)
	case s.Split != nil:
		return kv.Because(kv.ErrConflict, "shard %d is being split; try again later", shard)
	case !r.isSettledBut(s, mv.From):
		return kv.Because(kv.ErrConflict, "a copy of shard %d is being moved, or does not answer: "+
			"the shard %s%s; try again later", shard, m.whereIs(s, r), m.adviseOnSilent(s, r))
	case m.isReceiving(mv.To, r):
		return kv.Because(kv.ErrConflict, "%s is getting another copy; try again later", name)
	}
	return nil
}

// votersOf returns the nodes that have a full replica of a shard now, none if it has no leader.
func (r *Reports) votersOf(s *Shard) (nodes []kv.NodeID) {
	if st := r.leaders[s.ID]; st != nil {
		for _, rep := range st.Replicas {
			if !rep.Learner {
				nodes = append(nodes, rep.Node)
			}
		}
	}
	return nodes
}

// whereIs says where the replicas of a shard are now, and where the map wants them if that differs.
func (m *Map) whereIs(s *Shard, r *Reports) string {
	now := m.NamesOf(slices.Sorted(slices.Values(r.votersOf(s))))
	switch planned := m.NamesOf(slices.Sorted(slices.Values(s.Nodes))); now {
	case "":
		return "has no leader, and should be on " + planned
	case planned:
		return "is on " + now
	default:
		return "is on " + now + " and is moving to " + planned
	}
}

// adviseOnSilent names the nodes that are to get a replica and do not answer, "" if there are none.
func (m *Map) adviseOnSilent(s *Shard, r *Reports) string {
	silent := slices.DeleteFunc(slices.Clone(s.Nodes), func(node kv.NodeID) bool {
		return r.answered[node] != nil || slices.Contains(r.votersOf(s), node)
	})
	if len(silent) == 0 {
		return ""
	}
	return ". That waits for " + m.NamesOf(silent) + " to be started, drained or removed"
}

// isReceiving reports whether a node is getting a replica.
func (m *Map) isReceiving(node kv.NodeID, r *Reports) bool {
	receiving := false
	m.all(func(s *Shard) {
		st := r.leaders[s.ID]
		receiving = receiving ||
			st != nil && slices.Contains(m.NodesOf(s), node) && !votesOn(st, node)
	})
	return receiving
}

// zoneWarning names the shard's nodes in the zone of the new node, if there are more
// than in the old node's zone.
func (m *Map) zoneWarning(s *Shard, mv Move, r *Reports) string {
	sharing := func(node kv.NodeID) (zone string, others []kv.NodeID) {
		if st := r.answered[node]; st != nil {
			zone = st.Zone
		}
		for _, id := range s.Nodes {
			if st := r.answered[id]; zone != "" && id != mv.To && st != nil && st.Zone == zone {
				others = append(others, id)
			}
		}
		return zone, others
	}
	_, before := sharing(mv.From)
	zone, after := sharing(mv.To)
	if len(after) <= len(before) {
		return ""
	}
	return fmt.Sprintf("%s is in the zone %s, as %s: if the zone fails, shard %d loses %d copies",
		m.NameOf(mv.To), zone, m.NamesOf(after), uint32(s.ID), len(after)+1)
}

// NameOf returns what messages call a node, also one that the map does not have.
func (m *Map) NameOf(id kv.NodeID) string {
	if n := m.Node(id); n != nil {
		return kv.NodeName(id, n.Name)
	}
	return kv.NodeName(id, "")
}

// NamesOf lists the names of some nodes for a message.
func (m *Map) NamesOf(ids []kv.NodeID) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = m.NameOf(id)
	}
	return strings.Join(names, ", ")
}

// handMoves has the shards that operators have moved. The planner leaves these alone
// for a while, and moves others to balance the nodes.
type handMoves struct {
	// last has the nodes of each shard in the last map, planned the planner's last
	// choice, and until the time up to which a shard stays.
	last, planned map[kv.ShardID][]kv.NodeID
	until         map[kv.ShardID]wire.Instant
}

// handPause is how long a shard stays where an operator has moved it.
const handPause = wire.Instant(time.Hour)

// look compares a map with the last one, and reports whether an operator has moved a replica.
func (h *handMoves) look(now wire.Instant, m *Map) (moved bool) {
	if h.last == nil {
		*h = handMoves{
			last: map[kv.ShardID][]kv.NodeID{}, planned: map[kv.ShardID][]kv.NodeID{},
			until: map[kv.ShardID]wire.Instant{},
		}
	}
	for id := range h.last {
		if m.HasRemoved(id) {
			delete(h.last, id)
			delete(h.planned, id)
			delete(h.until, id)
		}
	}
	m.all(func(s *Shard) {
		before := h.last[s.ID]
		if !slices.Equal(before, s.Nodes) {
			if !slices.Equal(h.planned[s.ID], s.Nodes) && m.isSwap(before, s.Nodes) {
				h.until[s.ID], moved = now+handPause, true
			}
			h.last[s.ID] = s.Nodes
			delete(h.planned, s.ID)
		}
	})
	return moved
}

// isSwap reports whether nodes were replaced although they are still members.
func (m *Map) isSwap(before, after []kv.NodeID) bool {
	gone := slices.DeleteFunc(slices.Clone(before), func(id kv.NodeID) bool {
		return slices.Contains(after, id)
	})
	return len(gone) > 0 && len(before) == len(after) &&
		!slices.ContainsFunc(gone, func(id kv.NodeID) bool {
			n := m.Node(id)
			return n == nil || n.State != NodeMember
		})
}

// stays reports whether the planner must not move a shard.
func (h *handMoves) stays(now wire.Instant, shard kv.ShardID) bool { return now < h.until[shard] }

// plan records the planner's moves.
func (h *handMoves) plan(next *Map, moves []Move) {
	for _, mv := range moves {
		h.planned[mv.Shard] = next.Shard(mv.Shard).Nodes
	}
}
