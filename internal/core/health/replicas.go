package health

import (
	"fmt"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// The findings of the comparison of replicas, and of reading the files.
const (
	ReplicaDiffers    kv.FindingKind = "replica_differs"
	ReplicasDisagree  kv.FindingKind = "replicas_disagree"
	ComparisonOverdue kv.FindingKind = "comparison_overdue"
	HistoriesMixed    kv.FindingKind = "histories_mixed"
	FileDamaged       kv.FindingKind = "file_damaged"
)

// DataShardsMax bounds each list of DataFacts, and DataTextBytesMax each text.
const (
	DataShardsMax    = 4
	DataTextBytesMax = 200
)

// DataFacts are what a node knows about the soundness of its data.
type DataFacts struct {
	// Quarantined replicas differ from the majority. Unsaved is why one is not set aside.
	Quarantined []kv.ShardID `json:"quarantined,omitempty"`
	Unsaved     string       `json:"unsaved,omitempty"`
	// Disputes are of shards that the node leads.
	Disputes []Dispute    `json:"disputes,omitempty"`
	Overdue  []kv.ShardID `json:"overdue,omitempty"`
	// Lagging replicas hear their leaders, but get the entries late.
	Lagging []kv.ShardID `json:"lagging,omitempty"`
	// MapAhead means that the node leads the system shard, which lacks the shard map in use.
	MapAhead bool `json:"map_ahead,omitempty"`
	// Damage describes a file that fails its checksum.
	Damage string `json:"damage,omitempty"`
}

// Dispute names the nodes whose replicas of a shard differ without a majority.
type Dispute struct {
	Shard kv.ShardID  `json:"shard"`
	Nodes []kv.NodeID `json:"nodes"`
}

func findUnsoundData(c *Cluster) (found Findings) {
	for r := range c.reporting {
		data := &r.Facts.Data
		for _, shard := range data.Quarantined {
			found = append(found, differs(r, shard))
		}
		for _, d := range data.Disputes {
			found = append(found, c.disagree(d))
		}
		if len(data.Overdue) > 0 {
			found = append(found, kv.Finding{
				Kind: ComparisonOverdue, Node: r.Node, Severity: kv.SeverityWarning,
				Cause: fmt.Sprintf("%s has not compared %s with the other replicas for too long",
					r.Name, kv.NameShards(data.Overdue, DataShardsMax)),
				Remedy: "Run miruvor compare, which names the nodes that take no part.",
			})
		}
		if data.MapAhead {
			found = append(found, kv.Finding{
				Kind: HistoriesMixed, Node: r.Node, Severity: kv.SeverityWarning,
				Cause: r.Name + " uses a shard map that the system shard has lost, as after a " +
					"revert of machines to snapshots: requests may fail",
				Remedy: `Recover or restore: see "Two histories" in docs/guide/old-copies.md.`,
			})
		}
		if data.Damage != "" {
			found = append(found, damaged(r, data.Damage))
		}
	}
	for _, r := range c.Reports {
		if r.Damage != "" && r.Failure == "" {
			found = append(found, damaged(&r, r.Damage))
		}
	}
	return found
}

func damaged(r *Report, damage string) kv.Finding {
	return kv.Finding{
		Kind: FileDamaged, Node: r.Node, Severity: kv.SeverityFailed,
		Cause: r.Name + " has a damaged file: " + damage,
		Remedy: "It fails when it needs that data, or at its next start. Check its disk, stop " +
			"it, and run miruvor rebuild. If most nodes have such a file, stop none: take a " +
			"backup now, and restore it.",
	}
}

func differs(r *Report, shard kv.ShardID) kv.Finding {
	f := kv.Finding{
		Kind: ReplicaDiffers, Node: r.Node, Shard: &shard, Severity: kv.SeverityFailed,
		Cause: fmt.Sprintf("the replica of shard %d on %s differs from the others, and has "+
			"stopped serving", uint32(shard), r.Name),
		Remedy: "It is set aside and rebuilt by itself, once a majority of the others agrees. " +
			"To find the cause, see docs/guide/compare.md.",
	}
	if why := r.Facts.Data.Unsaved; why != "" {
		f.Remedy = "It is not rebuilt until its data can be set aside: " + why + ". Make room."
	}
	return f
}

func (c *Cluster) disagree(d Dispute) kv.Finding {
	f := kv.Finding{
		Kind: ReplicasDisagree, Shard: &d.Shard, Severity: kv.SeverityWarning,
		Remedy: "Nothing is deleted. Start the nodes that are down, or choose a replica: " +
			`see "Without a majority" in docs/guide/compare.md.`,
	}
	var names []string
	for _, node := range d.Nodes {
		f.Node, names = node, append(names, c.nameOf(node))
	}
	f.Cause = fmt.Sprintf("the replicas of shard %d on %s differ, and no majority agrees",
		uint32(d.Shard), strings.Join(names, ", "))
	return f
}
