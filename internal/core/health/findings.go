package health

import (
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Findings are the faults of a cluster, ordered by node. They are replaced, never changed.
type Findings []kv.Finding

// sorted sorts in place, and keeps one report of each fault: the first that says that the node has
// failed, or else the first.
func (fs Findings) sorted() Findings {
	rank := map[kv.Severity]int{kv.SeverityFailed: -1}
	slices.SortStableFunc(fs, func(f, g kv.Finding) int {
		return cmp.Or(f.Compare(g), cmp.Compare(rank[f.Severity], rank[g.Severity]))
	})
	return slices.CompactFunc(fs, func(f, g kv.Finding) bool { return f.Compare(g) == 0 })
}

// Has reports whether a node has a finding of a kind.
func (fs Findings) Has(node kv.NodeID, kind kv.FindingKind) bool {
	return fs.any(node, func(f kv.Finding) bool { return f.Kind == kind })
}

// CountsForQuorum reports whether a shard can rely on its replica on a node.
func (fs Findings) CountsForQuorum(node kv.NodeID, shard kv.ShardID) bool {
	return !fs.any(node, func(f kv.Finding) bool {
		return f.Severity == kv.SeverityFailed && f.Peer == 0 &&
			(f.Shard == nil || *f.Shard == shard)
	})
}

// HasFailed reports whether no shard can rely on a node.
func (fs Findings) HasFailed(node kv.NodeID) bool {
	return fs.any(node, func(f kv.Finding) bool {
		return f.Shard == nil && f.Peer == 0 && f.Severity == kv.SeverityFailed
	})
}

// Stalls reports whether a node answers, but stores no puts now. A node with another fault, such as
// a damaged file, may store them for a while yet.
func (fs Findings) Stalls(node kv.NodeID) bool {
	return fs.Has(node, DiskHung) || fs.Has(node, WorkerStuck) || fs.Has(node, DiskFull)
}

// Linked returns the nodes without one end of each link between them that has failed. The rest
// need no relay.
func (fs Findings) Linked(nodes []kv.NodeID) []kv.NodeID {
	for _, f := range fs {
		at := slices.Index(nodes, f.Peer)
		if f.Severity == kv.SeverityFailed && at >= 0 && slices.Contains(nodes, f.Node) {
			nodes = slices.Concat(nodes[:at], nodes[at+1:])
		}
	}
	return nodes
}

// MayLead reports whether a node should be given leaderships and replicas.
func (fs Findings) MayLead(node kv.NodeID) bool {
	return !fs.any(node, func(f kv.Finding) bool {
		return f.Severity != kv.SeverityWarning && f.Peer == 0 && f.Shard == nil && !f.Widespread
	})
}

// MayRunJobs reports whether a node should run a job of the cluster, such as the backup. If no node
// should, the job must run all the same.
func (fs Findings) MayRunJobs(node kv.NodeID) bool { return fs.MayLead(node) }

// WhyUnready returns the cause for which a node fails its health checks, "" if there is none.
func (fs Findings) WhyUnready(node kv.NodeID) string {
	for _, f := range fs {
		if f.Node == node && f.Unready {
			return f.Cause
		}
	}
	return ""
}

// NeedsRestart reports whether a node should fail its supervisor's check of liveness.
func (fs Findings) NeedsRestart(node kv.NodeID) bool {
	return fs.any(node, func(f kv.Finding) bool { return f.Kind == WorkerStuck && f.Unready })
}

// Without returns the findings that others lacks.
func (fs Findings) Without(others Findings) Findings {
	return slices.DeleteFunc(slices.Clone(fs), func(f kv.Finding) bool {
		_, has := slices.BinarySearchFunc(others, f, kv.Finding.Compare)
		return has
	})
}

func (fs Findings) any(node kv.NodeID, is func(kv.Finding) bool) bool {
	return slices.ContainsFunc(fs, func(f kv.Finding) bool { return f.Node == node && is(f) })
}
