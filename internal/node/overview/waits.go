package overview

import (
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// NoPlaces is the reason to wait while the placement of some replicas is unknown.
const NoPlaces = "not all shards have a leader that answers"

const noShards = "it has no shards any more"

// assess returns the safety of the cluster, by as much of its map as the answers show.
func (t *View) assess(answers []Answer) *placement.Safety {
	var m placement.Map
	for _, n := range t.Nodes {
		m.Nodes = append(m.Nodes, placement.Node{ID: n.ID, Name: n.Name})
	}
	for _, s := range t.Shards {
		if t.IsOfTenant() {
			m.System = placement.Shard{ID: s.ID, Nodes: s.Nodes}
		} else if s.ID.IsTenant() {
			tenant := &placement.Tenant{Settings: placement.Settings{Name: s.Tenant}}
			m.Tenants = append(m.Tenants, placement.Shard{ID: s.ID, Nodes: s.Nodes, Tenant: tenant})
		} else if s.ID != kv.SystemShard {
			m.Shards = append(m.Shards, placement.Shard{ID: s.ID, Range: s.Keys(), Nodes: s.Nodes})
		}
		if s.Takes != 0 {
			merged := placement.Merged{ID: s.Takes, Into: s.ID, Open: true}
			m.System.Merged = append(m.System.Merged, merged)
		}
	}
	return placement.Assess(&m, placement.NewReports(statusAnswers(answers)))
}

// remaining returns why a leaving or drained node must not be switched off yet, "" if it may.
func (t *View) remaining(leaving kv.NodeID, safety *placement.Safety) string {
	if text := t.CopiesOn(leaving); text != "" {
		return text + t.withoutMajority(leaving)
	}
	if !t.HasPlaces() {
		return t.WithAbsent(NoPlaces, leaving, t.Shards...)
	}
	if err := safety.MayGo(leaving); err != nil {
		return t.WithAbsent(noShards+", but "+err.Error(), leaving, t.Shards...)
	}
	return ""
}

// withoutMajority names a node's shards that have no majority, and what gives them one. Each
// clause begins with a semicolon.
func (t *View) withoutMajority(node kv.NodeID) (text string) {
	var waiting, lost []kv.ShardID
	for i := range t.Shards {
		switch s := &t.Shards[i]; {
		case !s.NoMajority || !s.IsOn(node):
		case t.needsRecovery(s):
			lost = append(lost, s.ID)
		default:
			waiting = append(waiting, s.ID)
		}
	}
	if len(waiting) > 0 && t.countNodes(StateDown) > 0 { // or else some are just slow
		text += "; " + t.haveNoMajority(waiting) + " until nodes that are down are started"
	}
	if len(lost) > 0 {
		text += "; " + t.haveNoMajority(lost) +
			" without the lost nodes: see miruvor recover --help"
	}
	return text
}

// CopiesOn names the shards of a node that others have to take over, and their other nodes
// that do not answer. It is "" if there are no such shards.
func (t *View) CopiesOn(leaving kv.NodeID) string {
	var held []Shard
	var ids []kv.ShardID
	var targets []string
	for _, s := range t.Shards {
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
	text := "it still has " + t.nameShards(ids)
	if len(targets) > 0 {
		slices.Sort(targets)
		text += "; copies are being made on " + strings.Join(targets, ", ")
	}
	return t.WithAbsent(text, leaving, held...)
}

// IsOn reports whether the shard has a replica on a node, which may be incomplete.
func (s *Shard) IsOn(node kv.NodeID) bool {
	return slices.ContainsFunc(s.Replicas, func(r Replica) bool { return r.Node == node })
}

// Absent names the nodes that do not answer, and have or should have a replica of one of
// the shards, in the words of NameAbsent. It skips the given node.
func (t *View) Absent(except kv.NodeID, shards ...Shard) string {
	var names []string
	for _, n := range t.Nodes {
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
func (t *View) WithAbsent(text string, except kv.NodeID, shards ...Shard) string {
	if absent := t.Absent(except, shards...); absent != "" {
		return text + "; " + absent
	}
	return text
}
