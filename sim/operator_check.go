package sim

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// checkUnneeded checks by the replicas themselves that a node may be switched off: it votes in no
// shard, and has no replica of a merged shard whose log others may need. What this misses shows
// later, as a cluster that does not heal.
func (c *mapChanges) checkUnneeded(n *node) {
	for _, s := range c.allShards() {
		if slices.Contains(c.votersOf(s.ID), n.id) {
			c.failf("%v is said to be unneeded, and still votes in %v", n.id, s.ID)
		}
	}
	for _, g := range c.shards.System.Merged {
		if g.Open && slices.Contains(c.votersOf(g.ID), n.id) {
			c.failf("%v is said to be unneeded, and the merge of its %v is open", n.id, g.ID)
		}
	}
}

// checkVotes checks that a node votes in the shards that a map gives it, unless it may have lost
// them since.
func (c *mapChanges) checkVotes(id kv.NodeID, m *placement.Map) {
	if c.shards.NewerThan(m) || c.nodes[id].wiped {
		return
	}
	for _, s := range m.ShardsOn(id) {
		if voters := c.votersOf(s.ID); voters != nil && !slices.Contains(voters, id) {
			c.failf("%v is said to be promoted, and has no vote in %v", id, s.ID)
		}
	}
}

// votersOf returns the voters of a shard, by the newest descriptor that a leader has had or a
// running replica has.
func (c *mapChanges) votersOf(shard kv.ShardID) []kv.NodeID {
	newest := c.groups[shard]
	for _, r := range c.replicas(shard) {
		if d := r.Descriptor(); d.MemberEpoch > newest.MemberEpoch {
			newest = *d
		}
	}
	return newest.VotingNodes()
}
