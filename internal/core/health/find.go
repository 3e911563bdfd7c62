package health

import "github.com/miruvor/miruvor/internal/kv"

// rules lists each rule with the kinds that it finds.
var rules = []struct {
	find  func(*Cluster) Findings
	kinds []kv.FindingKind
}{
	{findMissing, []kv.FindingKind{NodeDown, NodeSilent}},
	{findFailed, []kv.FindingKind{NodeFailed}},
	{findClocks, []kv.FindingKind{ClockWrong, ClocksDiffer}},
	{findJobs, []kv.FindingKind{BackupStuck, BackupFailing}},
	{findRestarting, []kv.FindingKind{NodeRestarting}},
	{findStarved, []kv.FindingKind{NodeStarved}},
	{findStuckWorkers, []kv.FindingKind{WorkerStuck}},
	{findFullDisks, []kv.FindingKind{DiskFull}},
	{findUnwritable, []kv.FindingKind{DiskUnwritable}},
	{findHungDisks, []kv.FindingKind{DiskHung}},
	{findSlowDisks, []kv.FindingKind{DiskSlow}},
	{findFaultyLinks, []kv.FindingKind{LinkMTU, LinkBroken, LinkUnstable}},
	{findSlowLinks, []kv.FindingKind{LinkSlow}},
	{findSaturatedLinks, []kv.FindingKind{LinkSaturated}},
	{findLagging, []kv.FindingKind{ReplicaLags}},
	{findSaturated, []kv.FindingKind{ShardSaturated}},
	{findUnsoundData, []kv.FindingKind{
		ReplicaDiffers, ReplicasDisagree, ComparisonOverdue, HistoriesMixed, FileDamaged,
	}},
}

// Find returns the faults that the reports show.
func Find(c *Cluster) (found Findings) {
	for _, rule := range rules {
		found = append(found, rule.find(c)...)
	}
	return found.withoutSymptoms().sorted()
}

// Kinds returns all kinds of findings.
func Kinds() (kinds []kv.FindingKind) {
	for _, rule := range rules {
		kinds = append(kinds, rule.kinds...)
	}
	return kinds
}

// QuotesError reports whether the causes of a kind end with a colon and an error, which may name
// keys and tenants.
func QuotesError(kind kv.FindingKind) bool {
	return kind == BackupFailing || kind == FileDamaged || kind == DiskUnwritable
}
