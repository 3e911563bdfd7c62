package health

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// The findings of the network.
const (
	LinkMTU      kv.FindingKind = "link_mtu"
	LinkBroken   kv.FindingKind = "link_broken"
	LinkUnstable kv.FindingKind = "link_unstable"
	LinkSlow     kv.FindingKind = "link_slow"
	// LinkSaturated also shows what no call measures: answers that wait for the node's own link.
	LinkSaturated kv.FindingKind = "link_saturated"
)

// linkFaults describes the faults of links. Each may cause those before it.
var linkFaults = []kv.Finding{
	{
		Kind: LinkUnstable, Severity: kv.SeverityDegraded,
		Cause:  "loses packets, or its connections keep breaking",
		Remedy: "Look for packet loss, a saturated link, a wrong MTU, or a proxy that resets them.",
	},
	{
		Kind: LinkBroken, Severity: kv.SeverityFailed,
		Cause:  "has no direct connection, in one direction or both",
		Remedy: "Look at the firewalls and routes. Stop no other node: it may relay for them.",
	},
	{
		Kind: LinkMTU, Severity: kv.SeverityFailed,
		Cause: "loses long packets, while short ones pass",
		Remedy: "Correct the MTU of the interfaces and tunnels, and let ICMP pass. If that is " +
			"right, look for a saturated link.",
	},
}

// links yields what each node reports of its links to members.
func (c *Cluster) links(yield func(from kv.NodeID, l Link) bool) {
	for r := range c.reporting {
		for _, l := range r.Facts.Links {
			if c.reportOf(l.To) != nil && !yield(r.Node, l) {
				return
			}
		}
	}
}

// pair is two nodes, the lower ID first.
type pair [2]kv.NodeID

// faultyLinks returns the faults, as indexes of linkFaults, that no process explains.
func (c *Cluster) faultyLinks() map[pair]int {
	runs := func(node kv.NodeID, fault kv.FindingKind) bool {
		r := c.reportOf(node)
		if r.Freezes || r.Facts != nil && r.Facts.Paused >= starvedMin {
			return false
		}
		return c.isHeard(node) || fault != LinkBroken && (!r.Missing || r.Connected)
	}
	faults := map[pair]int{}
	for from, l := range c.links {
		fault := slices.IndexFunc(linkFaults, func(f kv.Finding) bool { return f.Kind == l.Fault })
		if fault >= 0 && runs(from, l.Fault) && runs(l.To, l.Fault) {
			ends := pair{min(from, l.To), max(from, l.To)}
			faults[ends] = max(faults[ends], fault)
		}
	}
	return faults
}

// findFaultyLinks blames the end of a link that has more faulty links. If neither has, it names
// both.
func findFaultyLinks(c *Cluster) (found Findings) {
	faults, count, blamed := c.faultyLinks(), map[kv.NodeID]int{}, map[kv.NodeID]int{}
	for ends := range faults {
		for _, node := range ends {
			if count[node]++; c.isLost(c.reportOf(node)) && len(c.heardBy(c.Self)) > 0 {
				count[node]++ // its link to this node
			}
		}
	}
	for ends, fault := range faults {
		for i, node := range ends {
			if count[node] > count[ends[1-i]] {
				blamed[node] = max(blamed[node], fault)
			}
		}
	}
	for node, fault := range blamed {
		f := linkFaults[fault]
		f.Node, f.Cause = node, "the network link of "+c.nameOf(node)+" "+f.Cause
		f.Unready = f.Kind == LinkMTU && c.anotherWorks(node)
		found = append(found, f)
	}
	for ends, fault := range faults {
		f := linkFaults[fault]
		f.Node, f.Peer = ends[0], ends[1]
		f.Cause = "the network link between " + c.nameOf(f.Node) + " and " + c.nameOf(f.Peer) +
			" " + f.Cause
		found = append(found, f)
	}
	return found
}

// networkKinds are the findings that one fault of the network may cause, the most telling last.
var networkKinds = []kv.FindingKind{LinkUnstable, LinkBroken, NodeCutOff, NodeSilent, LinkMTU}

// withoutSymptoms leaves one finding of a node's network, and none of its single links.
func (fs Findings) withoutSymptoms() Findings {
	rank := func(f kv.Finding) int { return slices.Index(networkKinds, f.Kind) + 1 }
	best := map[pair]int{}
	for _, f := range fs {
		best[pair{f.Node, f.Peer}] = max(best[pair{f.Node, f.Peer}], rank(f))
	}
	return slices.DeleteFunc(fs.withoutExplainedLag(), func(f kv.Finding) bool {
		ofEnds := max(best[pair{f.Node}], best[pair{f.Peer}])
		return rank(f) > 0 && (rank(f) < best[pair{f.Node, f.Peer}] || f.Peer != 0 && ofEnds > 0)
	})
}

// findSlowLinks names a node to which the round trips of several others have grown, while those
// between the others have not. Distance alone is no fault.
func findSlowLinks(c *Cluster) (found Findings) {
	for r := range c.reporting {
		witnesses, alone := 0, true
		for from, l := range c.links {
			if l.To == r.Node && l.Slow >= quietRounds {
				witnesses++
			}
			alone = alone && (l.Slow < repeatsMin || from == r.Node || l.To == r.Node)
		}
		if witnesses >= 2 && alone && !c.isStarved(r) {
			found = append(found, kv.Finding{
				Kind: LinkSlow, Node: r.Node, Severity: kv.SeverityWarning,
				Cause: "the network link of " + r.Name + " has become slow: its latency has " +
					"more than doubled",
				Remedy: "Look for a saturated link, or a changed route.",
			})
		}
	}
	return found
}

// findSaturatedLinks names a node whose packets have long waited on the way to each of its peers.
func findSaturatedLinks(c *Cluster) (found Findings) {
	for r := range c.reporting {
		queued := 0
		for _, l := range r.Facts.Links {
			if l.Queued {
				queued++
			}
		}
		if queued >= max(len(r.Facts.Hears), 2) && !c.isStarved(r) {
			found = append(found, kv.Finding{
				Kind: LinkSaturated, Node: r.Node, Severity: kv.SeverityWarning,
				Cause: "the network of " + r.Name + " looks saturated: for a minute, its round " +
					"trips to all other nodes have been longer than before",
				Remedy: "Spread its clients over more nodes, add nodes, or use faster links. If " +
					"only its route has become longer, this ends within five minutes.",
			})
		}
	}
	return found
}
