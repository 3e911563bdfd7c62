package verdict

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// Verdict says what is wrong with a cluster, and which nodes it depends on.
type Verdict struct {
	Summary
	// Quorums has one for each shard of the map, that of the system shard first.
	Quorums []Quorum
	// Faults are the findings that the nodes have made of each other.
	Faults health.Findings
	// Findings has all that is wrong, the worst first. It includes the faults.
	Findings []kv.Finding

	shardMap *placement.Map
	reports  *placement.Reports
}

// Judge returns the verdict on a cluster. A caller that has no shard map, or can't trust its own,
// passes nil. The shards are then those that the nodes report.
func Judge(m *placement.Map, r *placement.Reports) *Verdict {
	v := &Verdict{Summary: summarize(r.Answers()), Faults: r.Faults(), shardMap: m, reports: r}
	if m == nil {
		v.shardMap = v.reportedMap()
	}
	v.Quorums = v.judgeQuorums()
	for i := range v.Nodes {
		switch n := &v.Nodes[i]; {
		case n.Leaving:
			n.Reason = cmp.Or(v.remaining(n.ID), noShards+", and is about to go")
		case n.Drained && n.Condition == StateReady:
			n.Reason = v.remaining(n.ID)
		}
	}
	v.findAll(r.Answers())
	// Without a map, a shard that no node reports has no Quorum, and may be the weakest.
	if v.Serves && (m != nil || v.IsWhole()) {
		v.Survives = v.leastSpare()
	}
	v.findUnproved()
	return v
}

// findAll makes the findings in the order in which status prints them, and sets Serves.
func (v *Verdict) findAll(answers []kv.StatusAnswer) {
	v.findSystemShard()
	v.Serves = v.findShards()
	v.Serves = v.findCutShards(answers) && v.Serves
	v.findTenants(answers)
	if text := MayBeOld(v.Shards); text != "" {
		v.report(ShardDown, 0, "%s", text)
	}
	v.findAlarms()
	for _, f := range v.Faults {
		if f.Kind != health.NodeDown { // of a node that is down, findNodes knows more
			v.Findings = append(v.Findings, f)
		}
	}
	v.findLinks(answers)
	v.findNodes()
	v.findMerges()
	v.findFragileShards()
	v.findUnderReplication()
	v.findZones()
	v.findDisks()
	v.findFollow()
	v.findBackups()
	v.findFutureBackup()
	v.findCertificates()
	v.warnOfTwoNodes()
	v.warnOfLearners()
}

// Has reports whether the verdict has a finding of a kind.
func (v *Verdict) Has(kind kv.FindingKind) bool {
	return slices.ContainsFunc(v.Findings, func(f kv.Finding) bool { return f.Kind == kind })
}

// IsTrouble reports whether a finding is more than a notice.
func IsTrouble(f kv.Finding) bool { return f.Severity != kv.SeverityNotice }

// report adds a trouble. node is 0 if the trouble is not that of one node.
func (v *Verdict) report(kind kv.FindingKind, node kv.NodeID, format string, args ...any) {
	v.Findings = append(v.Findings, kv.Finding{
		Kind: kind, Node: node, Severity: kv.SeverityWarning, Cause: fmt.Sprintf(format, args...),
	})
}

// notice adds a risk of a cluster that works as it was set up.
func (v *Verdict) notice(kind kv.FindingKind, node kv.NodeID, format string, args ...any) {
	v.report(kind, node, format, args...)
	v.Findings[len(v.Findings)-1].Severity = kv.SeverityNotice
}

// advise gives the last finding its remedy. A finding without one has the remedy in its cause.
func (v *Verdict) advise(remedy string) { v.Findings[len(v.Findings)-1].Remedy = remedy }
