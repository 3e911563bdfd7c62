package placement

import (
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Balance fills no node beyond fillMax of its disk or quota, and a node beyond fillCritical gives
// replicas away. The gap keeps a replica from moving back and forth.
const (
	fillMax      = 0.8
	fillCritical = 0.9
	// foreignBytesMax is how much of other programs' data counts. A large disk that they have
	// mostly filled, as on a laptop, may still have plenty of room for a small node.
	foreignBytesMax = 32 << 30
)

// fill returns which part of its disk or its quota a node that answered would use with more
// bytes, whichever is larger. The reserve of a disk is no part of it. It is 0 if the node tells
// neither.
func (r *Reports) fill(node kv.NodeID, more int64) float64 {
	st, fill := &r.answered[node].Storage, 0.0
	if st.QuotaBytes > 0 {
		fill = float64(st.Bytes+more) / float64(st.QuotaBytes)
	}
	if st.DiskUsedBytes > 0 {
		used := min(st.DiskUsedBytes, st.Bytes+foreignBytesMax)
		usable := max(used+st.FreeBytes-st.ReserveBytes, 1)
		fill = max(fill, float64(used+more)/float64(usable))
	}
	return fill
}

// transit has the bytes of the replicas that are moving, which the reports of disks lack.
type transit struct {
	// coming is what all nodes together are getting, going what each is about to delete.
	coming int64
	going  map[kv.NodeID]int64
}

// newTransit returns the replicas by which the shards differ from a map.
func newTransit(m *Map, r *Reports) transit {
	t := transit{going: map[kv.NodeID]int64{}}
	m.all(func(s *Shard) {
		st := r.leaders[s.ID]
		if st == nil {
			return
		}
		for _, id := range s.Nodes {
			if !votesOn(st, id) && r.answered[id] != nil {
				t.coming += r.sizeOf(s)
			}
		}
		for i := range st.Replicas {
			if id := st.Replicas[i].Node; !slices.Contains(s.Nodes, id) {
				t.going[id] += r.sizeOf(s)
			}
		}
	})
	return t
}

// staysRoomy reports whether a node may get a replica that the shard could do without. Nodes may
// share a disk, so it must not become critical even with all replicas that are moving.
func (p *plan) staysRoomy(to kv.NodeID, s *Shard) bool { return p.staysRoomyBesides(to, s, 0) }

// staysRoomyBesides is staysRoomy if more bytes are about to move.
func (p *plan) staysRoomyBesides(to kv.NodeID, s *Shard, more int64) bool {
	return p.reports.staysRoomy(to, s, p.transit.coming+more)
}

// staysRoomy is that of a plan in which so many bytes are moving.
func (r *Reports) staysRoomy(to kv.NodeID, s *Shard, moving int64) bool {
	size := r.sizeOf(s)
	return !r.hasSpaceAlarm(to) && r.fill(to, size) <= fillMax &&
		r.fill(to, size+moving) <= fillCritical
}

// hasSpaceAlarm reports whether a node would stop the puts of any shard that it gets, whatever its
// room.
func (r *Reports) hasSpaceAlarm(node kv.NodeID) bool {
	st := r.answered[node]
	return st != nil && slices.Contains(st.Alarms, kv.Alarm{Node: node, Kind: kv.AlarmNoSpace})
}

// isCritical reports whether a node is nearly full, even once it has freed what it can.
func (p *plan) isCritical(node kv.NodeID) bool {
	st := p.reports.answered[node]
	if st == nil {
		return false
	}
	freed := st.Storage.Bytes - st.Storage.InUseBytes + p.transit.going[node]
	return p.reports.fill(node, -freed) > fillCritical
}

// relieve moves replicas off the nodes that are nearly full, the largest first. A full node has
// failed, and one over its quota stops the puts of its shards. So a replica goes to a zone that has
// one if nothing else helps, and also if it was moved by hand.
func (p *plan) relieve() {
	if !p.reports.areMeasured() {
		return
	}
	var shards []*Shard
	for s := range p.DataShards {
		if slices.ContainsFunc(s.Nodes, p.isCritical) && !p.awaitsMerge(s) &&
			p.reports.isSettledBut(s, p.reports.found.FullAmong(s.Nodes)...) {
			shards = append(shards, s)
		}
	}
	slices.SortStableFunc(shards, func(a, b *Shard) int {
		return cmp.Compare(p.reports.sizeOf(b), p.reports.sizeOf(a))
	})
	for _, s := range shards {
		p.relieveOf(s, false)
	}
	if len(shards) == 0 || p.reports.AreMoving(&p.Map) {
		return // a node in a better zone may only be busy
	}
	for _, s := range shards {
		p.relieveOf(s, true)
	}
}

// moveMisfits gives the replicas that have not fit on their nodes to others. No move would end
// otherwise.
func (p *plan) moveMisfits() {
	for _, n := range p.Nodes {
		st := p.reports.answered[n.ID]
		if st == nil {
			continue
		}
		for _, id := range st.Storage.NoRoomFor {
			s := p.Shard(id)
			if s == nil || p.moved[id] || p.reports.leaders[id] == nil ||
				!slices.Contains(s.Nodes, n.ID) {
				continue
			}
			if p.move(s, n.ID, func(kv.NodeID) bool { return true }); p.moved[id] {
				p.moves[len(p.moves)-1].Full = true
			}
		}
	}
}

// unmeasuredBytes returns how much a node that answered stores beyond the sizes of its shards.
// These are measured seldom, so any of them may have grown by that much, and would fill the next
// node too.
func (r *Reports) unmeasuredBytes(node kv.NodeID) int64 {
	st := r.answered[node]
	bytes := st.Storage.InUseBytes
	for i := range st.Shards {
		bytes -= r.bytes[st.Shards[i].ID]
	}
	return max(bytes, 0)
}

// relieveOf moves one replica of a shard off a node that is nearly full.
func (p *plan) relieveOf(s *Shard, anyZone bool) {
	for _, from := range s.Nodes {
		if p.moved[s.ID] || !p.isCritical(from) {
			continue
		}
		size := p.reports.sizeOf(s) + p.reports.unmeasuredBytes(from)
		p.move(s, from, func(to kv.NodeID) bool {
			return p.staysRoomy(to, s) && p.reports.fill(to, size) <= fillCritical &&
				(anyZone || p.sharingWithout(s, to, from) <= p.sharing(s, from))
		})
		if p.moved[s.ID] {
			p.moves[len(p.moves)-1].Full = true
		}
	}
}
