package recovery

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// buildMap makes the map of the plan's shards, in which no split or merge is planned.
func (p *planner) buildMap() {
	m := &p.Map
	m.System, m.Nodes = p.old.System, slices.Clone(p.old.Nodes)
	m.System.Epoch += idsSkipped
	for i := range m.Nodes {
		if n := &m.Nodes[i]; p.Reports[n.ID] == "" && n.State != placement.NodeGone {
			n.State, p.Lost = placement.NodeGone, append(p.Lost, nameOf(n))
		}
	}
	m.System.Nodes = p.place(&p.Shards[0].Descriptor, p.old.System.Nodes)
	for i := range p.Shards[1:] {
		d := &p.Shards[1+i].Descriptor
		before := p.old.Locate(d.Start)
		entry := placement.Shard{
			ID: d.Shard, Range: d.Range(), Epoch: d.RangeEpoch, Splits: d.Splits,
			Nodes: p.place(d, before.Nodes), Parent: before.ID,
		}
		if known := p.entries[d.Shard]; known != nil {
			entry.Parent, entry.Grown = known.Parent, known.Grown
		} else if g := p.old.MergedShard(d.Shard); g != nil {
			entry.Parent = g.Parent
		}
		m.Shards, m.System.Shared = append(m.Shards, entry), m.System.Shared || d.Shared
	}
	p.listMerged()
}

// place chooses the nodes of a shard, and returns them: the members that keep their replicas, and
// then those that had one before. The running cluster adds what is still missing.
func (p *planner) place(d *placement.Descriptor, before []kv.NodeID) []kv.NodeID {
	for _, id := range slices.Concat(d.VotingNodes(), before) {
		if p.Map.Node(id).State == placement.NodeMember && !slices.Contains(d.Nodes, id) &&
			len(d.Nodes) < len(before) {
			d.Nodes = append(d.Nodes, id)
		}
	}
	if len(d.Nodes) == 0 { // a learner, or a node that was giving the replica away, has to vote
		d.Nodes = d.VotingNodes()[:1]
		p.Map.Node(d.Nodes[0]).State = placement.NodeMember
	}
	if i := slices.Index(d.Nodes, before[0]); i > 0 { // so that leaders stay spread
		d.Nodes[0], d.Nodes[i] = d.Nodes[i], d.Nodes[0]
	}
	d.Preferred, d.MapVersion, d.MergesAfter = d.Nodes[0], p.Map.Version(), p.Map.Version()
	return d.Nodes
}

// listMerged lists each shard that no longer exists as merged. Leases and locks may name
// it, and would otherwise wait for its answer forever.
func (p *planner) listMerged() {
	m, live := &p.Map, p.Map.ByID()
	m.System.Merged = nil
	for id := kv.ShardID(1); id <= p.lastShard; id++ {
		if live[id] != nil {
			continue
		}
		g := placement.Merged{ID: id, Into: m.Shards[0].ID}
		if entry := p.entries[id]; entry != nil {
			g.Into, g.Parent = m.Locate(entry.Range.Start).ID, entry.Parent
		} else if known := p.old.MergedShard(id); known != nil {
			g.Into, g.Parent = known.Into, known.Parent
		}
		m.System.Merged = append(m.System.Merged, g)
	}
}
