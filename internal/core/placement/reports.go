package placement

import (
	"cmp"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
)

// Reports has the nodes' status answers from one time.
type Reports struct {
	answers []kv.StatusAnswer
	// answered has the nodes that answered, reached also those to which one of them is
	// connected.
	answered map[kv.NodeID]*kv.Status
	reached  map[kv.NodeID]bool
	// hanging has the nodes that are connected, and have not answered in time.
	hanging []kv.NodeID
	// found has the findings of all that answered.
	found health.Findings
	// corrupt has the nodes with that alarm.
	corrupt []kv.NodeID
	// declared has the nodes that a recovery has taken as lost. Only nodes on which shards were
	// recovered tell that.
	declared map[kv.NodeID]bool
	// leaders has the status of each shard, as its leader reports it.
	leaders map[kv.ShardID]*kv.ShardStatus
	// holders has the nodes of each shard by its replicas, with those that still vote in a move.
	holders map[kv.ShardID][]kv.NodeID
	// bytes has the sizes of the shards: the largest that a node reports.
	bytes map[kv.ShardID]int64
	// traffic has the requests to each shard, on all nodes together.
	traffic map[kv.ShardID]kv.Traffic
}

// NewReports returns the reports in the nodes' answers, which must not change
// afterwards.
func NewReports(answers []kv.StatusAnswer) *Reports {
	answers = slices.Clone(answers)
	for i := range answers { // who asks an address learns the node only from its answer
		a := &answers[i]
		a.Node = cmp.Or(a.Status.Node, a.Node)
		a.Status.Node = a.Node
	}
	r := &Reports{
		answered: map[kv.NodeID]*kv.Status{}, reached: map[kv.NodeID]bool{},
		leaders: map[kv.ShardID]*kv.ShardStatus{}, bytes: map[kv.ShardID]int64{},
		traffic: map[kv.ShardID]kv.Traffic{}, holders: map[kv.ShardID][]kv.NodeID{},
		answers: answers, found: health.Merge(answers),
	}
	var nodes []kv.NodeStatus
	for i := range answers {
		if errors.Is(answers[i].Err, kv.ErrTimeout) {
			r.hanging = append(r.hanging, answers[i].Node)
		}
		if answers[i].Err != nil {
			continue
		}
		st := &answers[i].Status
		r.answered[answers[i].Node], r.reached[answers[i].Node] = st, true
		r.noteCorrupt(st.Alarms)
		for _, other := range st.Nodes {
			if other.Connected {
				r.reached[other.ID] = true
			} else {
				nodes = append(nodes, other)
			}
		}
		for j := range st.Shards {
			s := &st.Shards[j]
			r.bytes[s.ID] = max(r.bytes[s.ID], s.Bytes)
			if sum := r.traffic[s.ID]; s.Traffic.Load()+s.Traffic.WrittenBytes > 0 {
				sum.WrittenBytes += s.Traffic.WrittenBytes
				sum.Reads, sum.Writes = sum.Reads+s.Traffic.Reads, sum.Writes+s.Traffic.Writes
				sum.Work, sum.CutWork = sum.Work+s.Traffic.Work, sum.CutWork+s.Traffic.CutWork
				r.traffic[s.ID] = sum
			}
			if s.Leader == 0 && len(s.Nodes) > len(r.holders[s.ID]) {
				r.holders[s.ID] = s.Nodes
			}
			known := r.leaders[s.ID]
			if s.Replicas != nil && (known == nil || known.Term < s.Term) {
				r.leaders[s.ID] = s
			}
		}
	}
	r.declared = kv.DeclaredLost(nodes)
	return r
}

// Answers returns the answers of all nodes, also those that are errors.
func (r *Reports) Answers() []kv.StatusAnswer { return r.answers }

// Faults returns the findings of all nodes that have answered.
func (r *Reports) Faults() health.Findings { return r.found }

// StatusOf returns the status of a node, nil if it has not answered.
func (r *Reports) StatusOf(node kv.NodeID) *kv.Status { return r.answered[node] }

// Reaches reports whether a node has answered, or is connected to one that has.
func (r *Reports) Reaches(node kv.NodeID) bool { return r.reached[node] }

// Led returns the status of a shard as its leader reports it, nil if no leader has answered.
func (r *Reports) Led(shard kv.ShardID) *kv.ShardStatus { return r.leaders[shard] }

// ReplicaOn returns what a node reports of its replica of a shard, nil if it reports none.
func (r *Reports) ReplicaOn(node kv.NodeID, shard kv.ShardID) *kv.ShardStatus {
	if st := r.answered[node]; st != nil {
		return st.Shard(shard)
	}
	return nil
}

// cannotReturn reports whether a recovery has taken a node as lost, and no other runs in its place.
func (r *Reports) cannotReturn(node kv.NodeID) bool { return r.declared[node] && !r.reached[node] }

// AskForSpread reports whether any node has a zone, or avoids leading.
func (r *Reports) AskForSpread() bool {
	for _, st := range r.answered {
		if st.Zone != "" || st.AvoidsLeading {
			return true
		}
	}
	return false
}

// avoidsLeading reports whether a node has asked that others lead its shards.
func (r *Reports) avoidsLeading(node kv.NodeID) bool {
	st := r.answered[node]
	return st != nil && st.AvoidsLeading
}

// isPlaced is isSettled, except that no node need answer.
func (r *Reports) isPlaced(s *Shard) bool {
	st := r.leaders[s.ID]
	return st != nil && len(st.Replicas) == len(s.Nodes) && s.Split == nil &&
		!slices.ContainsFunc(st.Replicas, func(rep kv.ReplicaStatus) bool {
			return rep.Learner || !slices.Contains(s.Nodes, rep.Node)
		})
}

// AreMoving reports whether the leader of a shard is carrying out a move: it has yet to
// give a voter to a node that answers, or to remove a replica. A move to a node that is
// down does not count, since it may wait for ever.
func (r *Reports) AreMoving(m *Map) bool {
	moving := false
	m.all(func(s *Shard) {
		st := r.leaders[s.ID]
		if st == nil || moving {
			return
		}
		complete := true
		for _, id := range s.Nodes {
			if !votesOn(st, id) {
				complete, moving = false, moving || r.answered[id] != nil
			}
		}
		moving = moving || complete && len(st.Replicas) > len(s.Nodes)
	})
	return moving
}

// votesOn reports whether a shard has a voter on a node.
func votesOn(s *kv.ShardStatus, node kv.NodeID) bool {
	for i := range s.Replicas {
		if s.Replicas[i].Node == node {
			return !s.Replicas[i].Learner
		}
	}
	return false
}

// areMeasured reports whether the sizes of the shards are known. Nodes that have just
// started do not report them.
func (r *Reports) areMeasured() bool {
	for _, st := range r.answered {
		measured := slices.ContainsFunc(st.Shards, func(s kv.ShardStatus) bool {
			return s.Bytes > 0
		})
		if st.Storage.InUseBytes > copyBytes && !measured {
			return false
		}
	}
	return true
}

// DownOf returns those of the nodes that nobody reaches.
func (r *Reports) DownOf(nodes []kv.NodeID) []kv.NodeID {
	return slices.DeleteFunc(slices.Clone(nodes), func(id kv.NodeID) bool { return r.reached[id] })
}

// lacksMajority reports whether a shard has no leader, and too few nodes to elect one.
func (r *Reports) lacksMajority(s *Shard) bool {
	nodes := r.holders[s.ID]
	if nodes == nil {
		nodes = s.Nodes
	}
	return r.leaders[s.ID] == nil && 2*len(r.DownOf(nodes)) >= len(nodes)
}

// sizeOf returns the bytes of a shard. If they are unknown, it takes the average size of the
// shards on its nodes.
func (r *Reports) sizeOf(s *Shard) int64 {
	size := r.bytes[s.ID]
	if size > 0 || s.ID == kv.SystemShard { // which is small, and not measured
		return size
	}
	for _, holder := range s.Nodes {
		if st := r.answered[holder]; st != nil && len(st.Shards) > 0 {
			size = max(size, st.Storage.InUseBytes/int64(len(st.Shards)))
		}
	}
	return size
}

// roomFor returns the room that a new replica needs: an eighth more than its size, for the writes
// meanwhile. With much more, a node could not be replaced by one with the same disk.
func roomFor(size int64) int64 { return size + size/8 }

// hasRoom reports whether a node that answered has room for a replica of a shard.
func (r *Reports) hasRoom(node kv.NodeID, m *Map, s *Shard) bool {
	st := r.leaders[s.ID]
	hasAll := st != nil && votesOn(st, node) && m.MergeInto(s) == 0 // the move off it is not over
	return (hasAll || r.hasSpace(node, roomFor(m.copiedBytes(s, r)))) &&
		!slices.Contains(r.answered[node].Storage.NoRoomFor, s.ID)
}

// hasSpace reports whether a node that answered can store need more bytes.
func (r *Reports) hasSpace(node kv.NodeID, need int64) bool {
	to := r.answered[node].Storage
	if to.QuotaBytes > 0 && to.InUseBytes+need > to.QuotaBytes {
		return false
	}
	onDisk := to.FreeBytes > 0 || to.ReserveBytes > 0
	return !onDisk || to.FreeBytes-to.ReserveBytes > need
}

// Annotate adds to a node's report what the map says: the tenant, the state of merges, and the
// nodes, unless a leader's list of replicas has them all.
func (m *Map) Annotate(shards []kv.ShardStatus) {
	byID, open := m.ByID(), m.OpenMerges()
	for i := range shards {
		s, planned := &shards[i], byID[shards[i].ID]
		if planned == nil {
			continue
		}
		s.Takes, s.Tenant = open[s.ID], m.TenantName(s.ID)
		s.MergeCalledOff = planned.Merge != nil && planned.Merge.CalledOff
		if s.Replicas != nil && areAllOn(s.Replicas, planned.Nodes) {
			continue
		}
		voters := s.Nodes
		s.Nodes = slices.Clip(planned.Nodes)
		for _, node := range voters {
			if !slices.Contains(s.Nodes, node) {
				s.Nodes = append(s.Nodes, node) // it is leaving, and an election may need it
			}
		}
	}
}

// areAllOn reports whether each of the nodes has one of the replicas.
func areAllOn(replicas []kv.ReplicaStatus, nodes []kv.NodeID) bool {
	return !slices.ContainsFunc(nodes, func(id kv.NodeID) bool {
		return !slices.ContainsFunc(replicas, func(r kv.ReplicaStatus) bool { return r.Node == id })
	})
}

// TenantsStatus sums up the tenants for a node's report. runs reports whether it reaches a node.
func (m *Map) TenantsStatus(runs func(kv.NodeID) bool) kv.TenantsStatus {
	st := kv.TenantsStatus{Count: len(m.Tenants)}
	for i := range m.Tenants {
		s := &m.Tenants[i]
		if s.Tenant.Lost {
			st.Lost = append(st.Lost, m.TenantName(s.ID))
		}
		if !slices.ContainsFunc(s.Nodes, runs) {
			st.Unreached = append(st.Unreached, m.TenantName(s.ID))
		}
	}
	return st
}
