package verdict

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
)

// findLinks reports nodes that run and can connect to no other, and warns of detours.
func (v *Verdict) findLinks(answers []kv.StatusAnswer) {
	relayed := map[kv.NodeID][]string{} // by the relay
	for _, a := range answers {
		if a.Err != nil || health.Findings(a.Status.Findings).Has(a.Status.Node, health.LinkMTU) {
			continue
		}
		if cause, isCut := dialsNobody(answers, &a.Status); isCut {
			v.report(health.NodeCutOff, a.Node,
				"%s can connect to no other node, although they reach it: %s",
				a.Status.Name, cause)
			v.advise("Let it reach their peer ports: look at its firewall and its routes.")
		}
		for _, to := range a.Status.Nodes {
			if to.Via != 0 && to.DetourSeconds >= detourSecondsMin {
				link := v.nameLink(a.Status.Node, to.ID)
				relayed[to.Via] = append(relayed[to.Via], link)
			}
		}
	}
	for _, relay := range slices.Sorted(maps.Keys(relayed)) {
		slices.Sort(relayed[relay])
		links := slices.Compact(relayed[relay])
		if more := len(links) - linksNamedMax; more > 0 {
			links = append(links[:linksNamedMax], fmt.Sprintf("%d more", more))
		}
		v.notice(NodeRelays, relay, "%s relays for nodes that can't reach each other: %s",
			v.NameOf(relay), strings.Join(links, ", "))
		v.advise("Mend the network before you stop or remove it.")
	}
}

// detourSecondsMin is the age at which a detour is a risk. A node that starts may be
// reached by one at first.
const detourSecondsMin = 10

// linksNamedMax is the maximum number of links that a sentence names.
const linksNamedMax = 4

func (c *Summary) nameLink(a, b kv.NodeID) string {
	return c.NameOf(min(a, b)) + " and " + c.NameOf(max(a, b))
}

// dialsNobody reports whether a node is connected to no other, though one of these is connected to
// it. cause is why it does not reach that one.
func dialsNobody(answers []kv.StatusAnswer, own *kv.Status) (cause string, isCut bool) {
	reachesIt := func(n kv.NodeStatus) bool { return n.ID == own.Node && n.Connected }
	for _, to := range own.Nodes {
		if to.ID == own.Node {
			continue
		}
		if to.Connected {
			return "", false
		}
		other := answerOf(answers, to.ID)
		if other != nil && slices.ContainsFunc(other.Status.Nodes, reachesIt) {
			cause, isCut = to.Problem, true
		}
	}
	return cause, isCut
}
