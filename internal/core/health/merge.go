package health

import (
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// NodeCutOff is the finding of a node that runs, and reaches too few others. To each node alone,
// those beyond the cut are down. So only Merge finds this, if it has answers from both sides.
const NodeCutOff kv.FindingKind = "node_cut_off"

// Merge joins the findings in the statuses of several nodes. A node that has given its status is
// not down, whatever the others last saw.
func Merge(answers []kv.StatusAnswer) (found Findings) {
	var running []*kv.StatusAnswer
	answered := map[kv.NodeID]bool{}
	for i := range answers {
		if a := &answers[i]; a.Err == nil {
			running, answered[a.Node] = append(running, a), true
		}
	}
	for _, a := range running {
		cut, isCut := findCut(a, running)
		if isCut {
			found = append(found, cut)
		}
		for _, f := range a.Status.Findings {
			// A node that is cut off can't tell which of the others are down.
			if f.Kind == NodeDown && isCut ||
				(f.Kind == NodeDown || f.Kind == NodeFailed) && answered[f.Node] {
				continue
			}
			if f.Kind == FileDamaged { // the previous release reports it as degraded
				f.Severity = kv.SeverityFailed
			}
			found = append(found, f)
		}
	}
	return found.withoutSymptoms().sorted()
}

// AreCutOff reports whether each of two running nodes takes the other for down. After a restart,
// only one of them does.
func AreCutOff(a, b *kv.StatusAnswer) bool {
	return Findings(a.Status.Findings).Has(b.Node, NodeDown) &&
		Findings(b.Status.Findings).Has(a.Node, NodeDown)
}

// findCut finds a node that is cut off from half of those that run, or more.
func findCut(node *kv.StatusAnswer, running []*kv.StatusAnswer) (_ kv.Finding, isCut bool) {
	var beyond []string
	for _, other := range running {
		if AreCutOff(node, other) {
			beyond = append(beyond, kv.NodeName(other.Node, other.Status.Name))
		}
	}
	if 2*len(beyond) < len(running) {
		return kv.Finding{}, false
	}
	return kv.Finding{
		Kind: NodeCutOff, Node: node.Node, Severity: kv.SeverityFailed, Unready: true,
		Cause: kv.NodeName(node.Node, node.Status.Name) + " runs, but is cut off from " +
			strings.Join(beyond, ", ") + ": the network between them passes nothing",
		Remedy: "Look at the firewalls and routes between their peer ports. It then catches up " +
			"by itself.",
	}, true
}
