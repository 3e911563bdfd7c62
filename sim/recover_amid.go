package sim

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
)

// losesAmidChange reports whether the seed aims its first loss at a split or a merge. Chance alone
// seldom hits one.
func (cfg *Config) losesAmidChange() bool { return cfg.Seed%3 == 0 }

// loseAmidChange waits for a split or a merge, has one replica miss the rest of it, and then loses
// most other nodes. It reports whether there was one.
func (r *recoveryRun) loseAmidChange() bool {
	merge := r.cfg.Faults.Merge > 0
	behind, rep := r.awaitReplica(func(_ *node, d *placement.Descriptor) bool {
		return merge && d.IsFixed() && d.Merge.Gives || !merge && d.Split != nil
	})
	if behind == nil {
		return false
	}
	old, other := *rep.Descriptor(), r.anybody()
	missed := old.Shard
	if merge && r.chance(0.3) {
		missed = old.Merge.With
	}
	r.network.apart[missed] = behind.id
	r.runFor(4 * time.Millisecond << r.rng.IntN(9))
	if !merge && r.chance(0.7) { // the other survivor has a child, and not the parent
		r.moveChild(&old)
		other, _ = r.awaitReplica(func(n *node, d *placement.Descriptor) bool {
			return d.Range().Overlaps(old.Range()) &&
				n.threadOf(missed).worker.Replica(missed) == nil
		})
	}
	for _, id := range r.order {
		if n := r.nodes[id]; n != behind && n != other {
			r.lose(n)
		}
	}
	return true
}

// moveChild asks to move the child of a shard's split to a node without the shard, once the map
// has it.
func (r *recoveryRun) moveChild(parent *placement.Descriptor) {
	via, _ := r.awaitReplica(func(_ *node, d *placement.Descriptor) bool {
		return d.Shard == parent.Split.Child
	})
	if via == nil {
		return
	}
	next := r.mapChanges.named(&r.shards)
	next.System.Epoch++
	next.Shards = slices.Clone(next.Shards)
	free := slices.IndexFunc(next.Nodes, func(n placement.Node) bool {
		return n.State == placement.NodeMember && !slices.Contains(parent.Nodes, n.ID)
	})
	if child := next.Shard(parent.Split.Child); free >= 0 && child.Merge == nil {
		child.Nodes = append([]kv.NodeID{next.Nodes[free].ID}, parent.Nodes[1:]...)
		via.ask(&next)
	}
}

// awaitReplica runs for some seconds, until a node has a wanted replica of a shard of the map.
func (r *recoveryRun) awaitReplica(
	wanted func(*node, *placement.Descriptor) bool,
) (*node, *replica.Replica) {
	for end := r.now + Time(4*time.Second); r.now < end; r.runFor(time.Millisecond) {
		n := r.anybody()
		if !n.serves() {
			continue
		}
		for _, s := range r.shards.Shards {
			rep := n.threadOf(s.ID).worker.Replica(s.ID)
			if rep != nil && !rep.IsEmpty() && wanted(n, rep.Descriptor()) {
				return n, rep
			}
		}
	}
	return nil, nil
}
