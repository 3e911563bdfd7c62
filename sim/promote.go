package sim

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
)

// learnerOf names a replica that was once a learner.
type learnerOf struct {
	shard   kv.ShardID
	replica kv.ReplicaID
}

// laggingMax is how many entries a learner may lack when it becomes a voter. If the log
// was longer than that when the learner joined, the learner must have log entries.
const laggingMax = 64

// checkPromotions is called when a leader has changed the members of its shard. A new
// voter must have caught up, or the shard is less available than before.
func (c *observer) checkPromotions(r *replica.Replica) {
	d, applied := r.Descriptor(), r.Applied().Index
	for _, rep := range d.Replicas {
		key := learnerOf{r.Shard(), rep.ID}
		since, known := c.learners[key]
		switch member := c.shards.Node(rep.Node); {
		case !rep.Learner && member != nil && member.State == placement.NodeLearner:
			c.failf("%v: %v votes, and was not promoted", r.Shard(), rep.Node)
		case rep.Learner && !known:
			c.learners[key] = applied
		case !rep.Learner && known && since > laggingMax && c.logless(r.Shard(), rep):
			c.failf("%v: replica %d at %v votes from %d on, and has no log", r.Shard(), rep.ID,
				rep.Node, applied)
		}
	}
}

// checkRemovals is called when a leader has changed the members of its shard. A replica
// may be removed only if its node lost it or set it aside, or once all assigned nodes have voters.
func (c *observer) checkRemovals(r *replica.Replica) {
	d := r.Descriptor()
	before, known := c.groups[r.Shard()]
	if known && d.MemberEpoch <= before.MemberEpoch {
		return // a leader with an older descriptor
	}
	c.groups[r.Shard()] = *d
	if !known || d.MemberEpoch != before.MemberEpoch+1 {
		return
	}
	for _, rep := range before.Replicas {
		n := c.nodes[rep.Node]
		if _, ok := d.Replica(rep.ID); ok || rep.Learner || n.wiped ||
			slices.Contains(n.setAside, r.Shard()) {
			continue
		}
		for _, id := range d.Nodes {
			if other, ok := d.On(id); !ok || other.Learner {
				c.failf("%v: replica %d on %v was removed before there was a voter on %v",
					r.Shard(), rep.ID, rep.Node, id)
			}
		}
	}
}

// logless reports whether a replica is known to have an empty log.
func (c *observer) logless(shard kv.ShardID, rep placement.Replica) bool {
	n := c.nodes[rep.Node]
	if !n.serves() || n.member.Identity().ReplicaIncarnation() != rep.Incarnation {
		return false
	}
	last, err := n.log.Group(shard).LastIndex()
	return err == nil && last == 0
}
