package health

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// The findings of a node that does not report.
const (
	NodeDown   kv.FindingKind = "node_down"
	NodeSilent kv.FindingKind = "node_silent"
)

func findMissing(c *Cluster) (found Findings) {
	var silent []kv.NodeID
	for _, r := range c.Reports {
		switch {
		case !c.isLost(&r):
		case r.Connected:
			silent = append(silent, r.Node)
		default:
			found = append(found, kv.Finding{
				Kind: NodeDown, Node: r.Node, Severity: kv.SeverityFailed,
				Cause:  r.Name + " is down, frozen, or cut off from " + c.nameOf(c.Self),
				Remedy: "Start it. If it runs, look at its log, and at the network.",
			})
		}
	}
	switch {
	case len(silent) == 0, c.reportOf(c.Self).Facts.Paused >= starvedMin:
		return found // its own pauses may outlast its probes
	case len(silent) == 1 && len(found) > 0 && len(found) == len(c.Reports)-2:
		return append(found, c.silentPair(silent[0]))
	case c.isCutOff():
		silent = []kv.NodeID{c.Self} // more likely than a fault of all others
	case len(c.Reports) > 2 && len(c.heardBy(c.Self)) == 0:
		silent = nil // in a few rounds this node has a witness, or is cut off
	}
	for _, node := range silent {
		found = append(found, kv.Finding{
			Kind: NodeSilent, Node: node, Severity: kv.SeverityFailed,
			Cause: c.nameOf(node) + " is connected, but exchanges no messages: its network " +
				"loses long packets or works one way only, or it hangs",
			Remedy: "Look at its MTU, its firewall and its log.",
		})
	}
	return found
}

// silentPair is for the only peer that runs. No third node can tell which is at fault.
func (c *Cluster) silentPair(peer kv.NodeID) kv.Finding {
	a, b := min(c.Self, peer), max(c.Self, peer)
	return kv.Finding{
		Kind: NodeSilent, Node: a, Peer: b, Severity: kv.SeverityFailed,
		Cause: c.nameOf(peer) + " is connected to " + c.nameOf(c.Self) + ", but does not answer: " +
			"it hangs or keeps freezing, or the network between them has a fault",
		Remedy: "Look at its log, and at the MTU and the firewalls of both.",
	}
}

// isLost reports whether a node answers neither this one nor those that do.
func (c *Cluster) isLost(r *Report) bool { return r.Missing && !c.isHeard(r.Node) }

// isCutOff reports whether this node has several peers, and trouble with all of them.
func (c *Cluster) isCutOff() bool {
	return len(c.Reports) > 2 && !slices.ContainsFunc(c.Reports, func(r Report) bool {
		return r.Node != c.Self && r.Smooth
	})
}

// heardBy returns the peers that answer a node steadily.
func (c *Cluster) heardBy(node kv.NodeID) []kv.NodeID {
	if r := c.reportOf(node); r != nil && r.Facts != nil {
		return r.Facts.Hears
	}
	return nil
}

// isHeard reports whether a node steadily answers this one, or one that does.
func (c *Cluster) isHeard(node kv.NodeID) bool {
	return slices.ContainsFunc(c.heardBy(c.Self), func(peer kv.NodeID) bool {
		return peer == node || slices.Contains(c.heardBy(peer), node)
	})
}
