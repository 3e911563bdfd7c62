package health

import "github.com/miruvor/miruvor/internal/kv"

// The findings of a node that does not report.
const (
	NodeDown   kv.FindingKind = "node_down"
	NodeSilent kv.FindingKind = "node_silent"
)

// IsMissing reports whether a finding says that its node does not report.
func IsMissing(f kv.Finding) bool { return f.Kind == NodeDown || f.Kind == NodeSilent }

func findMissing(c *Cluster) (found Findings) {
	for _, r := range c.Reports {
		if !r.Missing {
			continue
		}
		f := kv.Finding{
			Kind: NodeDown, Node: r.Node, Severity: kv.SeverityFailed,
			Cause:  r.Name + " is down, frozen, or cut off from " + c.nameOf(c.Self),
			Remedy: "Start it. If it runs, look at its log, and at the network between the nodes.",
		}
		if r.Connected {
			f.Kind, f.Cause = NodeSilent, r.Name+" accepts connections, but does not answer"
		}
		found = append(found, f)
	}
	return found
}
