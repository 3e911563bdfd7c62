package verdict

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/notation"
)

// findNodes reports each node that is not simply ready.
func (v *Verdict) findNodes() {
	for _, n := range v.Nodes {
		reason := ""
		if n.Reason != "" {
			reason = ": " + n.Reason
		}
		switch n.Condition {
		case StateLeaving:
			v.report(NodeLeaving, n.ID,
				"%s is leaving the cluster, so do not stop it yet%s", n.Name, reason)
			v.advise("It stops by itself once other nodes have its shards.")
		case StateReady:
			if n.votersBehind >= BehindMin {
				v.report(NodeBehind, n.ID, "%s is behind: it lacks %s entries of the log",
					n.Name, notation.Grouped(n.votersBehind))
				v.advise("It catches up by itself; stop no other node until then.")
			}
			if n.Drained && n.Reason != "" {
				v.report(NodeDraining, n.ID, "%s is being drained%s", n.Name, reason)
			}
		case StateUnreachable:
			v.report(NodeUnreachable, n.ID,
				"%s can't be asked from here, but other nodes are connected to it%s",
				n.Name, reason)
			v.advise("It may only be busy, so ask again. If it hangs, look at its log and " +
				"restart it.")
		case StateDown:
			v.findDown(&n, reason)
		case StateNotStarted:
			v.report(NodeNotStarted, n.ID,
				"%s was added and has not started yet, at %s%s", n.Name, n.Peer, reason)
			v.advise(fmt.Sprintf("Start it with a new data directory and --join, or remove it "+
				"again: miruvor node remove %d", uint64(n.ID)))
		case StateJoining:
			v.report(NodeJoining, n.ID,
				"%s is joining, so stop no other node: it waits for %s", n.Name, n.Reason)
		default:
			if v.Faults.WhyUnready(n.ID) == "" {
				v.report(NodeWaiting, n.ID, "%s waits for %s", n.Name, n.Reason)
			}
		}
	}
}

// ErrOtherCluster is the error of a node of another cluster. It serves at the last known address
// of one of ours, or it lost its data and was started with other settings.
var ErrOtherCluster = errors.New("a node of another cluster answers")

// findDown reports a node that does not run.
func (v *Verdict) findDown(n *Node, reason string) {
	needy := v.shardsThatNeed(n.ID)
	isBroken := v.Faults.Has(n.ID, health.NodeFailed) || v.Faults.Has(n.ID, health.FileDamaged)
	replaces := v.SystemShardDown() == "" // its leader decides on that
	switch {
	case n.DeclaredLost && !n.Leaving:
		v.report(NodeLost, n.ID, "%s is down, and miruvor recover has taken it as lost", n.Name)
		v.advise("Never start it with its old data directory. Remove it with miruvor node " +
			"remove, or start it with an empty one.")
	case n.Leaving:
		v.report(health.NodeDown, n.ID, "%s is down, and is leaving the cluster%s", n.Name, reason)
		if !v.Serves && v.CopiesOn(n.ID) != "" && !n.DeclaredLost {
			v.advise("Start it with its data directory: its shards may need its vote.")
		}
	case n.Drained && slices.ContainsFunc(v.Shards, func(s Shard) bool { return s.Takes != 0 }):
		v.report(health.NodeDown, n.ID, "%s is down, and an open merge may need it", n.Name)
		v.advise("Start it with its data directory.")
	case (n.Lost || n.Drained && v.HasPlaces()) && v.CopiesOn(n.ID) == "":
		v.report(health.NodeDown, n.ID,
			"%s is down, and has no copies any more: other nodes have them", n.Name)
		v.advise("Remove it with miruvor node remove, or start it again.")
	case strings.HasPrefix(n.Reason, ErrOtherCluster.Error()): // a majority would serve beside it
		v.report(health.NodeDown, n.ID, "%s is down%s", n.Name, reason)
		v.advise("If it was recovered or restored there, stop the nodes of this cluster, and let " +
			"them join it. Otherwise start it with its own settings and data directory.")
	case isBroken && len(needy) == 0: // its fault has the remedy
		v.report(health.NodeDown, n.ID, "%s is down%s", n.Name, reason)
	case v.Faults.Has(n.ID, health.LinkMTU): // which has the remedy too
		v.report(health.NodeDown, n.ID, "%s does not answer%s", n.Name, reason)
	case v.startedNodes() == 2 && !v.Serves: // the other node alone can't give it a new replica
		v.report(health.NodeDown, n.ID, "%s is down%s", n.Name, reason)
		v.advise("Start it with its data directory. If that is lost, go on with the other " +
			"node: see miruvor recover --help.")
	case len(needy) > 0:
		v.report(health.NodeDown, n.ID,
			"%s is down%s; without it %s", n.Name, reason, v.haveNoMajority(needy))
		v.advise("Start it with its data directory: without a majority, no copy can be replaced.")
	case n.Lost && replaces:
		v.report(health.NodeDown, n.ID,
			"%s is down for so long that other nodes take over its copies: %s", n.Name,
			v.CopiesOn(n.ID))
		v.advise("Stop no other node until they have them.")
	case n.LostIn > 0 && replaces:
		v.report(health.NodeDown, n.ID,
			"%s is down%s; other nodes take over its copies in %v", n.Name, reason,
			roughly(n.LostIn))
		v.advise("Start it. If it is gone for good, remove it with miruvor node remove.")
	default:
		v.report(health.NodeDown, n.ID, "%s is down%s", n.Name, reason)
		v.advise("Start it. If it runs, look at its log, and at the network between " +
			"the nodes. If its disk is lost, start it with an empty data directory and --join. " +
			"Perhaps miruvor events says why it has stopped.")
	}
}

// roughly returns a time in words, in minutes if it is long.
func roughly(seconds int64) string {
	if minutes := (seconds + 59) / 60; minutes > 1 {
		return fmt.Sprintf("%d minutes", minutes)
	}
	return fmt.Sprintf("%d seconds", seconds)
}

// warnOfLearners names the nodes that wait for their promotion.
func (v *Verdict) warnOfLearners() {
	for _, n := range v.Nodes {
		if n.Learner && n.Condition == StateReady {
			v.notice(NodeLearner, n.ID, "%s is a learner, and has no vote", n.Name)
			v.advise("To give it one, run miruvor node promote " + n.Name + ".")
		}
	}
}
