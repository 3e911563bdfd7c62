package verdict

import (
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// NoPlaces is the reason to wait while the placement of some replicas is unknown.
const NoPlaces = "not all shards have a leader that answers"

const noShards = "it has no shards any more"

// reportedMap returns as much of the shard map as the summary shows.
func (c *Summary) reportedMap() *placement.Map {
	var m placement.Map
	var merged []placement.Merged
	for _, n := range c.Nodes {
		m.Nodes = append(m.Nodes, placement.Node{ID: n.ID, Name: n.Name})
	}
	for _, s := range c.Shards {
		shard := placement.Shard{ID: s.ID, Nodes: s.Nodes}
		switch {
		case s.ID == kv.SystemShard, c.IsOfTenant():
			m.System = shard
		case s.ID.IsTenant():
			shard.Tenant = &placement.Tenant{Settings: placement.Settings{Name: s.Tenant}}
			m.Tenants = append(m.Tenants, shard)
		default:
			shard.Range = s.Keys()
			m.Shards = append(m.Shards, shard)
		}
		if s.Takes != 0 {
			merged = append(merged, placement.Merged{ID: s.Takes, Into: s.ID, Open: true})
		}
	}
	m.System.Merged = merged
	return &m
}

// remaining returns why a leaving or drained node must not be switched off yet, "" if it may.
func (v *Verdict) remaining(leaving kv.NodeID) string {
	if text := v.CopiesOn(leaving); text != "" {
		return text + v.withoutMajority(leaving)
	}
	if !v.HasPlaces() {
		return v.WithAbsent(NoPlaces, leaving, v.Shards...)
	}
	if err := v.MayGo(leaving); err != nil {
		return v.WithAbsent(noShards+", but "+err.Error(), leaving, v.Shards...)
	}
	return ""
}

// withoutMajority names a node's shards that have no majority, and what gives them one. Each
// clause begins with a semicolon.
func (c *Summary) withoutMajority(node kv.NodeID) (text string) {
	var waiting, lost []kv.ShardID
	for i := range c.Shards {
		switch s := &c.Shards[i]; {
		case !s.NoMajority || !s.IsOn(node):
		case c.needsRecovery(s):
			lost = append(lost, s.ID)
		default:
			waiting = append(waiting, s.ID)
		}
	}
	if len(waiting) > 0 && c.countNodes(StateDown) > 0 { // or else some are just slow
		text += "; " + c.haveNoMajority(waiting) + " until nodes that are down are started"
	}
	if len(lost) > 0 {
		text += "; " + c.haveNoMajority(lost) +
			" without the lost nodes: see miruvor recover --help"
	}
	return text
}

// CopiesOn names the shards of a node that others have to take over, and their other nodes
// that do not answer. It is "" if there are no such shards.
func (c *Summary) CopiesOn(leaving kv.NodeID) string {
	var held []Shard
	var ids []kv.ShardID
	var targets []string
	for _, s := range c.Shards {
		if !s.IsOn(leaving) {
			continue
		}
		held, ids = append(held, s), append(ids, s.ID)
		for _, r := range s.Replicas {
			if r.Learner && !r.Silent && r.Node != leaving &&
				!slices.Contains(targets, r.NodeName) {
				targets = append(targets, r.NodeName)
			}
		}
	}
	if len(held) == 0 {
		return ""
	}
	text := "it still has " + c.nameShards(ids)
	if len(targets) > 0 {
		slices.Sort(targets)
		text += "; copies are being made on " + strings.Join(targets, ", ")
	}
	return c.WithAbsent(text, leaving, held...)
}

// IsOn reports whether the shard has a replica on a node, which may be incomplete.
func (s *Shard) IsOn(node kv.NodeID) bool {
	return slices.ContainsFunc(s.Replicas, func(r Replica) bool { return r.Node == node })
}

// Absent names the nodes that do not answer, and have or should have a replica of one of
// the shards, in the words of NameAbsent. It skips the given node.
func (c *Summary) Absent(except kv.NodeID, shards ...Shard) string {
	var names []string
	for _, n := range c.Nodes {
		needs := func(s Shard) bool { return s.IsOn(n.ID) || slices.Contains(s.Nodes, n.ID) }
		if n.ID != except && n.State == StateUnreachable && slices.ContainsFunc(shards, needs) {
			names = append(names, n.Name)
		}
	}
	return NameAbsent(names)
}

// NameAbsent names the nodes that a change waits for: "n3 does not answer", "" for none.
func NameAbsent(names []string) string {
	switch len(names) {
	case 0:
		return ""
	case 1:
		return names[0] + " does not answer"
	}
	return strings.Join(names, ", ") + " do not answer"
}

// WithAbsent returns text, followed by what Absent says.
func (c *Summary) WithAbsent(text string, except kv.NodeID, shards ...Shard) string {
	if absent := c.Absent(except, shards...); absent != "" {
		return text + "; " + absent
	}
	return text
}
