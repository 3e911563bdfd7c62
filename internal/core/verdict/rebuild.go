package verdict

import (
	"fmt"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// tenantsNamedMax is the most tenants for which MayRebuild gives a reason.
const tenantsNamedMax = 3

// MayRebuild returns no reasons if a node may start again without its data: in each of its shards,
// a majority of sound replicas on other nodes has all that their leader has committed. Otherwise it
// returns the reasons why the data is needed. Each is a kv.ErrUnfinished.
//
// Judge without a map for this: that of the node may be of another history.
func (v *Verdict) MayRebuild(node kv.NodeID) (reasons []error) {
	add := func(format string, args ...any) {
		reasons = append(reasons, kv.Because(kv.ErrUnfinished, format, args...))
	}
	if !v.IsWhole() {
		add("not all shards are known to the nodes that answer: start more nodes")
	}
	tenants := 0
	for i := range v.Quorums {
		q := &v.Quorums[i]
		why := v.WhyNeeded(q, node)
		if why != "" && q.ID.IsTenant() {
			tenants++
		}
		if why != "" && (!q.ID.IsTenant() || tenants <= tenantsNamedMax) {
			add("%s %s", v.shardMap.NameShards(q.ID), why)
		}
	}
	if tenants > tenantsNamedMax {
		add("%d tenants in all need it", tenants)
	}
	return reasons
}

// WhyNeeded returns why a shard needs the data of a node, "" if it does not.
func (v *Verdict) WhyNeeded(q *Quorum, node kv.NodeID) string {
	led := v.reports.Led(q.ID)
	switch {
	case q.Voters == nil || led.Leader == node:
		return "has no leader among the others"
	case led.Changing:
		return changingVoters
	case !slices.Contains(q.Holders, node):
		return ""
	}
	var full, poor []string
	for _, rep := range led.Replicas {
		switch {
		case rep.Node == node:
		case slices.Contains(q.Sound, rep.Node) && v.hasAllCommitted(&rep, led):
			full = append(full, v.NameOf(rep.Node))
		default:
			poor = append(poor, v.NameOf(rep.Node))
		}
	}
	if IsMajority(len(full), len(q.Voters)) {
		return ""
	}
	text := fmt.Sprintf("needs %d full copies, and without this one there is %d (%s)",
		majorityOf(len(q.Voters)), len(full), strings.Join(full, ", "))
	if len(poor) > 0 {
		text += "; that of " + strings.Join(poor, ", ") + " is not there, or not complete yet"
	}
	return text
}

// hasAllCommitted reports whether a replica has all entries that its leader has committed, and its
// node has answered and waits for nothing. Perhaps only the node that is rebuilt and one other have
// acknowledged the last entries.
func (v *Verdict) hasAllCommitted(rep *kv.ReplicaStatus, led *kv.ShardStatus) bool {
	own := v.reports.ReplicaOn(rep.Node, led.ID)
	return own != nil && v.reports.StatusOf(rep.Node).Waiting == "" &&
		max(rep.Match, own.Applied) >= led.Commit
}
