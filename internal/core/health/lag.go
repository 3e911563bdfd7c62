package health

import (
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

// ReplicaLags is the finding of a follower that would delay all writes if the quorum needed it.
const ReplicaLags kv.FindingKind = "replica_lags"

func findLagging(c *Cluster) (found Findings) {
	for r := range c.reporting {
		for _, shard := range r.Facts.Data.Lagging {
			found = append(found, kv.Finding{
				Kind: ReplicaLags, Node: r.Node, Shard: &shard, Severity: kv.SeverityFailed,
				Cause: fmt.Sprintf("the replica of shard %d on %s does not keep up with its leader",
					uint32(shard), r.Name),
				Remedy: "Look at the throughput of its network link and of its disk, and at its " +
					"CPU. Stop no other node until it has caught up.",
			})
		}
	}
	return found
}

// Lags reports whether a node's replica of a shard does not keep up.
func (fs Findings) Lags(node kv.NodeID, shard kv.ShardID) bool {
	return fs.any(node, func(f kv.Finding) bool {
		return f.Kind == ReplicaLags && f.Shard != nil && *f.Shard == shard
	})
}

// withoutExplainedLag drops the lag of nodes that have failed for a known cause.
func (fs Findings) withoutExplainedLag() (rest Findings) {
	for _, f := range fs {
		if f.Kind != ReplicaLags || !fs.HasFailed(f.Node) {
			rest = append(rest, f)
		}
	}
	return rest
}
