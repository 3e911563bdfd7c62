package verdict

import (
	"cmp"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
)

// BehindMin is the lag, in log entries, at which a replica or node is reported. A busy
// one always lags a little.
const BehindMin = 1000

// AdviceNoMajority has the remedies for a shard without a majority, the harmless one first.
const AdviceNoMajority = "Start the nodes that are down. If most of a shard's nodes are lost for " +
	"good, restore a backup, or see miruvor recover --help."

// adviceEmpty is the remedy if most replicas of a shard have lost their data.
const adviceEmpty = "If this lasts, too many nodes have begun without their data. Take back " +
	"directories that were set aside (miruvor rebuild --undo), restore a backup, or see " +
	"miruvor recover --help. With durability memory the data is gone: stop all nodes, " +
	"and only then start them."

// findSystemShard reports that the system shard can't be used, if that stops all keys: several
// shards take their revisions from it.
func (v *Verdict) findSystemShard() {
	if !slices.ContainsFunc(v.Shards, needsSystemShard) {
		return
	}
	if reason := v.SystemShardDown(); reason != "" {
		v.report(ShardDown, 0, "no key can be read or written: %s", reason)
		v.adviseOnMajority()
	}
}

// needsSystemShard reports whether a shard is one of several, and so assigns no revisions itself.
func needsSystemShard(s Shard) bool {
	return len(s.Keys().Start)+len(s.Keys().End) > 0 && s.ID != kv.SystemShard
}

// findCutShards reports the shards whose leaders get no revisions, and returns whether there are
// none.
func (v *Verdict) findCutShards(answers []kv.StatusAnswer) (serves bool) {
	system := cmp.Or(v.systemShard(), new(Shard))
	oracle := answerOf(answers, system.Leader)
	if oracle == nil {
		return true
	}
	var cut []kv.ShardID
	for _, s := range v.Shards {
		leader := answerOf(answers, s.Leader)
		if needsSystemShard(s) && leader != nil && health.AreCutOff(leader, oracle) {
			cut = append(cut, s.ID)
		}
	}
	if len(cut) > 0 {
		v.report(ShardDown, 0, "%s can't be written: the leader is cut off from %s, which "+
			"leads the system shard", v.nameShards(cut), system.LeaderName)
		v.advise("Mend the network between the nodes.")
	}
	return len(cut) == 0
}

// SystemShardDown says why the system shard can't be used, "" if it can. If no node has
// reported it, it may still work: while a node is ready, or runs and could not be asked.
func (c *Summary) SystemShardDown() string {
	const name = "shard 0, the system shard,"
	switch system := c.systemShard(); {
	case system == nil && c.countNodes(StateUnreachable)+c.countNodes(StateReady) > 0:
	case system == nil:
		return name + " is on none of the nodes that answer"
	case !c.isLed(system):
		return name + " has no leader"
	case !system.hasMajority():
		return name + " has no majority"
	}
	return ""
}

// findShards reports the shards that can't be used, and returns whether there are
// none.
func (v *Verdict) findShards() (serves bool) {
	var leaderless, outvoted []kv.ShardID
	for i := range v.Shards {
		s := &v.Shards[i]
		switch {
		case !v.isLed(s):
			leaderless = append(leaderless, s.ID)
		case !s.hasMajority():
			outvoted = append(outvoted, s.ID)
		}
	}
	if len(outvoted) > 0 {
		v.report(ShardDown, 0,
			"%s can't be read or written: a majority of the copies does not answer",
			v.nameShards(outvoted))
		v.adviseOnMajority()
	}
	if len(leaderless) > 0 {
		v.report(ShardDown, 0,
			"%s can't be read or written: there is no leader", v.nameShards(leaderless))
		v.adviseOnMajority()
	}
	serves = len(leaderless)+len(outvoted) == 0
	// A node is ready only if the system shard works.
	anyReady := v.countNodes(StateReady) > 0
	switch {
	case len(v.Shards) == 0 && !anyReady:
		// A node does not report its shards until it has read the users from the system shard.
		v.report(ShardDown, 0, "no node that answers has reached a leader of the system shard, "+
			"so nothing is known of the shards")
	case !v.hasAllKeys() || v.systemShard() == nil && !anyReady:
		v.report(ShardDown, 0,
			"some shards are on none of the nodes that answer, so nothing is known of them")
	default:
		return serves
	}
	v.adviseOnMajority()
	// Unknown shards may still work on a running node that could not be asked.
	return serves && v.countNodes(StateUnreachable) > 0
}

// isLed reports whether s has a leader that is not down.
func (c *Summary) isLed(s *Shard) bool {
	leader := c.Node(s.Leader)
	return leader != nil && leader.Condition != StateDown
}

// adviseOnMajority adds the remedy for shards that lack a majority.
func (v *Verdict) adviseOnMajority() {
	mayReturn := func(n Node) bool { return n.Condition == StateDown && !n.DeclaredLost }
	switch {
	case slices.ContainsFunc(v.Nodes, mayReturn) && v.isElecting():
		v.advise("An election takes a second or two. If this lasts, start the nodes that are down.")
	case slices.ContainsFunc(v.Nodes, mayReturn):
		v.advise(AdviceNoMajority)
	case v.countNodes(StateDown) > 0:
		v.advise("If this lasts, run miruvor recover --lost on the other nodes too. If no " +
			"copy of a shard is left, restore a backup.")
	case v.countNodes(StateJoining) > 0 && v.countNodes(StateUnreachable) == 0 &&
		!v.hasReplicaQuorum():
		v.advise(adviceEmpty)
	default:
		v.advise("An election takes a second or two. If this lasts, look at the logs of the " +
			"nodes, and at the network between them.")
	}
}

// findMerges reports the merges that stay open because a replica has not taken the keys.
func (v *Verdict) findMerges() {
	for _, s := range v.Shards {
		var late []string
		for _, r := range s.Replicas {
			if n := v.Node(r.Node); s.Takes != 0 && n != nil && n.State != StateReady {
				late = append(late, n.Name)
			}
		}
		if len(late) > 0 {
			v.report(MergeOpen, 0, "the merge of shard %d into shard %d is open: it waits for %s",
				uint32(s.Takes), uint32(s.ID), strings.Join(late, ", "))
			v.advise("Start the nodes that are down, or remove those that it waits for. Until " +
				"then no drain or removal of another node ends.")
		}
	}
}

// findFragileShards reports the shards that have a leader, and no sound voter to spare.
func (v *Verdict) findFragileShards() {
	var stalled, unsound, atRisk []kv.ShardID
	for i := range v.Quorums {
		q := &v.Quorums[i]
		at, found := v.find(q.ID)
		if !found || q.Voters == nil || !v.Shards[at].hasMajority() {
			continue // findShards has reported it
		}
		canWrite := func(r Replica) bool {
			return !r.Learner && !r.Silent && !v.Faults.Stalls(r.Node)
		}
		isFaultless := func(r Replica) bool { return canWrite(r) && v.reports.Works(r.Node, q.ID) }
		switch replicas := v.Shards[at].Replicas; {
		case !IsMajority(count(replicas, canWrite), len(q.Voters)):
			stalled = append(stalled, q.ID)
		case len(q.Holders) <= 2: // it was never meant to survive a failure
		case count(replicas, isFaultless) == len(replicas): // some only catch up: see findUnproved
		case q.Spare() < 0:
			unsound = append(unsound, q.ID)
		case q.Spare() == 0:
			atRisk = append(atRisk, q.ID)
		}
	}
	// If disks are full, their alarm has already said that puts are refused.
	if len(stalled) > 0 && !v.Has(NoSpace) {
		v.Serves = false
		v.report(ShardStalled, 0, "%s can't be written: no majority of the copies is on nodes "+
			"that can write", v.nameShards(stalled))
		v.advise("Mend the nodes that hang or are full. Until then no copy can be replaced.")
	}
	if len(unsound) > 0 {
		v.report(ShardAtRisk, 0, "%s can stop at any time: most copies have a fault, or are not "+
			"up to date", v.nameShards(unsound))
		v.advise("Stop no node before most copies are sound.")
	}
	if len(atRisk) > 0 {
		v.report(ShardAtRisk, 0, "if one more node fails, %s can't be read or written",
			v.nameShards(atRisk))
		v.advise("Stop no node before all copies answer.")
	}
}

// shardsNamedMax is the maximum number of shards that a sentence names.
const shardsNamedMax = 6
