package recovery

import (
	"slices"
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// checkReports checks that the reports, sorted by node, come from one cluster.
func checkReports(reports []*Report, m *placement.Map) error {
	first := &reports[0].Identity
	for i, r := range reports {
		switch id := &r.Identity; {
		case !sameCluster(id, first):
			return kv.Invalid("%s and %s belong to different clusters", first.Name, id.Name)
		case i > 0 && id.Node == reports[i-1].Identity.Node:
			return kv.Invalid("there are two reports of %s: give only the latest", id.Name)
		case r.Diverged && len(reports) > 1:
			return kv.Invalid("the history of %s differs from that of other nodes. To keep its "+
				"history, give only its report; otherwise name it with --lost", id.Name)
		case m.Node(id.Node) == nil || m.IsGone(id.Node):
			return kv.Invalid("%s is no member of the cluster any more: leave its report out",
				id.Name)
		}
	}
	return nil
}

// sameCluster reports whether two nodes belong to one cluster. It distinguishes clusters
// with identical settings, unless 0.1.0 or 0.2.0 founded one of them.
func sameCluster(a, b *member.Identity) bool {
	return a.Cluster == b.Cluster &&
		(a.Founding.IsInferred() || b.Founding.IsInferred() || a.Founding.Matches(b.Founding))
}

// checkLost checks that each member of m has either a report, or its name or ID in lost.
func checkLost(reports []*Report, m *placement.Map, lost []string) error {
	isLost := map[kv.NodeID]bool{}
	for _, name := range lost {
		n := findNode(m, name)
		if n == nil {
			return kv.Invalid("no survivor knows a node %q: correct it, or leave it out", name)
		}
		isLost[n.ID] = true
	}
	var missing []string
	for _, n := range m.Nodes {
		switch reported := reportOf(reports, n.ID) != nil; {
		case reported && isLost[n.ID]:
			return kv.Invalid("%s is named as lost, but there is a report of it", nameOf(&n))
		case !reported && !isLost[n.ID] && n.State != placement.NodeGone:
			missing = append(missing, nameOf(&n))
		}
	}
	if len(missing) > 0 {
		return kv.Invalid("there is no report of %s. The plan needs one of each node that has "+
			"its data; name the others with --lost", strings.Join(missing, ", "))
	}
	return nil
}

// findNode returns the member with a name, or else any node with that name or ID.
func findNode(m *placement.Map, name string) *placement.Node {
	if n := m.Named(name); n != nil {
		return n
	}
	for _, n := range m.Nodes {
		if n.Name == name || strconv.FormatUint(uint64(n.ID), 10) == name {
			return &n
		}
	}
	return nil
}

// nameOf returns a name that findNode accepts: the ID, for a node that never started.
func nameOf(n *placement.Node) string {
	if n.Name == "" {
		return strconv.FormatUint(uint64(n.ID), 10)
	}
	return n.Name
}

func reportOf(reports []*Report, id kv.NodeID) *Report {
	i := slices.IndexFunc(reports, func(r *Report) bool { return r.Identity.Node == id })
	if i < 0 {
		return nil
	}
	return reports[i]
}

// NewestMap returns the newest map in reports, which must not be empty.
func NewestMap(reports []*Report) *placement.Map {
	newest := &reports[0].Map
	for _, r := range reports {
		if r.Map.NewerThan(newest) {
			newest = &r.Map
		}
	}
	return newest
}
