package kv

import "cmp"

// Finding is a fault of a node, with its cause and remedy: see docs/reference/health.md.
type Finding struct {
	Kind FindingKind `json:"kind"`
	// Node is at fault, or 0 in a verdict's finding of the whole cluster. If only a link is known
	// to be at fault, Peer is its other end.
	Node NodeID `json:"node"`
	Peer NodeID `json:"peer,omitempty"`
	// Shard is set if only the node's replica of this shard is affected.
	Shard    *ShardID `json:"shard,omitempty"`
	Severity Severity `json:"severity"`
	// Unready is true if the node fails its health checks.
	Unready bool `json:"unready,omitempty"`
	// Widespread means that the node keeps leading: no other is better, or an election could fail.
	Widespread bool `json:"widespread,omitempty"`
	// Cause is a clause that names the node. Remedy has whole sentences.
	Cause  string `json:"cause"`
	Remedy string `json:"remedy"`
}

// FindingKind is a word such as disk_hung. Packages health and verdict declare them.
type FindingKind string

// Severity says what a finding means for its node, also to a release that does not know the kind.
type Severity string

const (
	// SeverityNotice is a risk of a cluster that works as it was set up. Only a verdict has it.
	SeverityNotice Severity = "notice"
	// SeverityWarning is only reported.
	SeverityWarning Severity = "warning"
	// SeverityDegraded means that other nodes should lead and run jobs.
	SeverityDegraded Severity = "degraded"
	// SeverityFailed also means that no quorum can rely on the node.
	SeverityFailed Severity = "failed"
)

// Compare orders findings by node. It returns 0 for two reports of the same fault.
func (f Finding) Compare(g Finding) int {
	return cmp.Or(cmp.Compare(f.Node, g.Node), cmp.Compare(f.Kind, g.Kind),
		cmp.Compare(f.Peer, g.Peer), cmp.Compare(f.shardOrder(), g.shardOrder()))
}

func (f Finding) shardOrder() int64 {
	if f.Shard == nil {
		return -1
	}
	return int64(*f.Shard)
}
