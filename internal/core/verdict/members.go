package verdict

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// MayGo returns nil if no shard depends on a node, so that it may be switched off for good.
// Otherwise it returns kv.ErrUnfinished with the reason.
func (v *Verdict) MayGo(node kv.NodeID) error {
	return v.require("it still has", func(q *Quorum) bool {
		return slices.Contains(q.Holders, node) || slices.Contains(q.Nodes, node)
	})
}

// Votes returns nil if a node is a sound voter of all shards that the map gives it, so that
// another one may fail. Otherwise it returns kv.ErrUnfinished with the reason.
func (v *Verdict) Votes(node kv.NodeID) error {
	return v.require("it does not vote yet in", func(q *Quorum) bool {
		return slices.Contains(q.Nodes, node) && !slices.Contains(q.Sound, node)
	})
}

// AllVote reports whether Votes holds for all voting members, and all have the system shard.
func (v *Verdict) AllVote() bool {
	lacksVote := func(id kv.NodeID) bool { return v.Votes(id) != nil }
	return !v.shardMap.IsNarrow() && !slices.ContainsFunc(v.shardMap.System.Nodes, lacksVote)
}

// Promote is placement.Map.Promote. For a member that is about to vote anyway, as after a call that
// has timed out, it returns the map as it is.
func (v *Verdict) Promote(node kv.NodeID) (placement.Map, error) {
	n := v.shardMap.Node(node)
	if n != nil && n.State == placement.NodeMember && v.reports.StatusOf(node) != nil &&
		v.Votes(node) != nil {
		return *v.shardMap, nil
	}
	return v.shardMap.Promote(node, v.reports)
}

// HasDrained is MayGo for a node that is drained. It returns kv.ErrInvalid if that was undone.
func (v *Verdict) HasDrained(node kv.NodeID) error {
	if v.shardMap.Node(node).State == placement.NodeMember {
		return kv.Invalid("the drain of %s is called off: somebody has undone it",
			v.shardMap.NameOf(node))
	}
	return v.MayGo(node)
}

// HasLeft is MayGo for a leaving node that is to be dropped from the map. If the node works, it
// must also have deleted its replicas, and know that it leaves: afterwards nobody answers it. A
// node that has failed may never get that far, so it is dropped like one that is down.
func (v *Verdict) HasLeft(node kv.NodeID) error {
	st := v.reports.StatusOf(node)
	if err := v.MayGo(node); err != nil || st == nil || v.Faults.HasFailed(node) {
		return err
	}
	knows := slices.ContainsFunc(st.Nodes, func(n kv.NodeStatus) bool {
		return n.ID == node && n.Leaving
	})
	if !knows || len(st.Shards) > 0 {
		return kv.Because(kv.ErrUnfinished, "it is deleting its replicas")
	}
	return nil
}

// Left returns the leaving nodes for which HasLeft holds.
func (v *Verdict) Left() (left []kv.NodeID) {
	for _, n := range v.shardMap.Nodes {
		if n.State == placement.NodeLeaving && v.HasLeft(n.ID) == nil {
			left = append(left, n.ID)
		}
	}
	return left
}

// Lacking returns the shards that may still miss the replica of a node that has lost its directory:
// they count on its vote, or have too few voters. A shard with a node that is down is left out,
// since it may lack a replica for ever. ok is false if it is too early to tell.
func (v *Verdict) Lacking(node kv.NodeID) (shards []kv.ShardID, ok bool) {
	return v.shardsThat(func(q *Quorum) bool {
		return !slices.Contains(q.Sound, node) && len(v.reports.DownOf(q.Nodes)) == 0 &&
			(slices.Contains(q.Voters, node) || len(q.Voters) < len(q.Nodes))
	}), v.reports.Led(kv.SystemShard) != nil
}

// require returns kv.ErrUnfinished if a shard fails a test, or is in doubt. failure is the start of
// the reason, which ends with the shards that fail.
func (v *Verdict) require(failure string, fails func(*Quorum) bool) error {
	m := v.shardMap
	if failed := v.shardsThat(fails); len(failed) > 0 {
		return kv.Because(kv.ErrUnfinished, "%s %s", failure, m.NameShards(failed...))
	}
	for _, q := range v.Quorums {
		if q.Doubt == "" {
			continue
		}
		if down := v.reports.DownOf(q.Nodes); len(down) > 0 {
			q.Doubt += ", and waits for " + m.NamesOf(down)
		}
		return kv.Because(kv.ErrUnfinished, "%s %s", m.NameShards(q.ID), q.Doubt)
	}
	return nil
}
