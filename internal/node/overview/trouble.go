package overview

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

// BehindMin is the lag, in log entries, at which a replica or node is reported. A busy
// one always lags a little.
const BehindMin = 1000

// AdviceNoMajority has the remedies for a shard without a majority, the harmless one first.
const AdviceNoMajority = "Start the nodes that are down. If most of a shard's nodes are lost for " +
	"good, restore a backup, or see miruvor recover --help."

const (
	adviceEmpty = "If this lasts, too many nodes have begun without their data. Take back " +
		"directories that were set aside (miruvor rebuild --undo), restore a backup, or see " +
		"miruvor recover --help. With durability memory the data is gone: stop all nodes, " +
		"and only then start them."
	adviceSpace = "Delete keys and compact, enlarge the disk, or raise the quota."
)

// diagnose describes the problems, the worst first, and finds out whether the cluster
// serves.
func (t *View) diagnose(answers []Answer) {
	t.Troubles, t.Advice = []string{}, []string{}
	t.diagnoseSystemShard()
	t.Serves = t.diagnoseShards()
	t.diagnoseTenants(answers)
	if text := MayBeOld(t.Shards); text != "" {
		t.report("%s", text)
	}
	t.diagnoseAlarms()
	t.diagnoseFindings()
	t.diagnoseLinks(answers)
	t.diagnoseNodes()
	t.diagnoseMerges()
	t.diagnoseFaultTolerance()
	t.diagnoseUnderReplication()
	t.diagnoseZones()
	t.diagnoseDisks()
	t.diagnoseFollow()
	t.diagnoseBackups()
	t.diagnoseFutureBackup()
	t.diagnoseCertificates()
	t.diagnoseUnproved()
	t.warnOfTwoNodes()
	t.warnOfLearners()
}

func (t *View) report(format string, args ...any) {
	t.Troubles = append(t.Troubles, fmt.Sprintf(format, args...))
	t.Advice = append(t.Advice, "")
}

// advise adds the remedy for the last problem.
func (t *View) advise(text string) { t.Advice[len(t.Advice)-1] = text }

// diagnoseSystemShard reports that the system shard can't be used, if that stops all keys: several
// shards take their revisions from it.
func (t *View) diagnoseSystemShard() {
	if !slices.ContainsFunc(t.Shards, func(s Shard) bool {
		return len(s.Keys().Start)+len(s.Keys().End) > 0 && s.ID != kv.SystemShard
	}) {
		return
	}
	if reason := t.SystemShardDown(); reason != "" {
		t.report("no key can be read or written: %s", reason)
		t.adviseOnMajority()
	}
}

// SystemShardDown says why the system shard can't be used, "" if it can. If no node has
// reported it, it may still work: while a node is ready, or runs and could not be asked.
func (t *View) SystemShardDown() string {
	const name = "shard 0, the system shard,"
	switch system := t.systemShard(); {
	case system == nil && t.countNodes(StateUnreachable)+t.countNodes(StateReady) > 0:
	case system == nil:
		return name + " is on none of the nodes that answer"
	case !t.isLed(system):
		return name + " has no leader"
	case !system.hasMajority():
		return name + " has no majority"
	}
	return ""
}

// diagnoseShards reports the shards that can't be used, and returns whether there are
// none.
func (t *View) diagnoseShards() (serves bool) {
	var leaderless, outvoted []kv.ShardID
	for i := range t.Shards {
		s := &t.Shards[i]
		switch {
		case !t.isLed(s):
			leaderless = append(leaderless, s.ID)
		case !s.hasMajority():
			outvoted = append(outvoted, s.ID)
		}
	}
	if len(outvoted) > 0 {
		t.report("%s can't be read or written: a majority of the copies does not answer",
			t.nameShards(outvoted))
		t.adviseOnMajority()
	}
	if len(leaderless) > 0 {
		t.report("%s can't be read or written: there is no leader", t.nameShards(leaderless))
		t.adviseOnMajority()
	}
	serves = len(leaderless)+len(outvoted) == 0
	// A node is ready only if the system shard works.
	anyReady := t.countNodes(StateReady) > 0
	switch {
	case len(t.Shards) == 0 && !anyReady:
		// A node does not report its shards until it has read the users from the system shard.
		t.report("no node that answers has reached a leader of the system shard, " +
			"so nothing is known of the shards")
	case !t.hasAllKeys() || t.systemShard() == nil && !anyReady:
		t.report("some shards are on none of the nodes that answer, so nothing is known of them")
	default:
		return serves
	}
	t.adviseOnMajority()
	// Unknown shards may still work on a running node that could not be asked.
	return serves && t.countNodes(StateUnreachable) > 0
}

// isLed reports whether s has a leader that is not down.
func (t *View) isLed(s *Shard) bool {
	leader := t.Node(s.Leader)
	return leader != nil && leader.Condition != StateDown
}

// adviseOnMajority adds the remedy for shards that lack a majority.
func (t *View) adviseOnMajority() {
	mayReturn := func(n Node) bool { return n.Condition == StateDown && !n.DeclaredLost }
	switch {
	case slices.ContainsFunc(t.Nodes, mayReturn) && t.isElecting():
		t.advise("An election takes a second or two. If this lasts, start the nodes that are down.")
	case slices.ContainsFunc(t.Nodes, mayReturn):
		t.advise(AdviceNoMajority)
	case t.countNodes(StateDown) > 0:
		t.advise("If this lasts, run miruvor recover --lost on the other nodes too. If no " +
			"copy of a shard is left, restore a backup.")
	case t.countNodes(StateJoining) > 0 && t.countNodes(StateUnreachable) == 0 &&
		!t.hasReplicaQuorum():
		t.advise(adviceEmpty)
	default:
		t.advise("An election takes a second or two. If this lasts, look at the logs of the " +
			"nodes, and at the network between them.")
	}
}

// countNodes returns the number of nodes in a condition.
func (t *View) countNodes(condition string) int {
	count := 0
	for _, n := range t.Nodes {
		if n.Condition == condition {
			count++
		}
	}
	return count
}

// startedNodes returns the number of nodes, without those that were only added.
func (t *View) startedNodes() int { return len(t.Nodes) - t.countNodes(StateNotStarted) }

// hasMajority reports whether enough voters answer the leader, as far as it is known.
func (s *Shard) hasMajority() bool {
	voters, responsive := s.voters()
	return voters == 0 || responsive >= voters/2+1
}

// voters returns the number of voters, and of those that answer their leader.
func (s *Shard) voters() (all, responsive int) {
	for _, r := range s.Replicas {
		if r.Learner {
			continue
		}
		all++
		if !r.Silent {
			responsive++
		}
	}
	return all, responsive
}

func (t *View) diagnoseAlarms() {
	for _, a := range t.Alarms {
		name := t.NameOf(a.Node)
		if name == "default" { // also the name of a tenant
			name = "node default"
		}
		switch a.Kind {
		case kv.AlarmNoSpace:
			t.Serves = false
			if t.IsOfTenant() && t.Shards[0].NoSpace { // the warning has the remedy
				t.report("the tenant %q has reached its quota (alarm no_space)", t.Shards[0].Tenant)
				continue
			}
			if t.Findings.Has(a.Node, health.DiskFull) { // the finding has the remedy
				t.report("puts are refused, since no majority has room without %s (alarm no_space)",
					name)
				continue
			}
			remedy := "make room, then run"
			if !slices.ContainsFunc(t.Nodes, func(n Node) bool { return n.ID == a.Node }) {
				remedy = "it was removed since, so run"
			} else if t.HasPlaces() && t.CopiesOn(a.Node) == "" {
				remedy = "it has no copies any more, so run"
			}
			t.report("%s had no space left, so its shards refuse puts: %s miruvor alarm disarm "+
				"(alarm no_space)", name, remedy)
		case kv.AlarmCorrupt:
			t.report("%s has damaged data, or had: run miruvor compare, and if that finds "+
				"nothing, miruvor alarm disarm (alarm corrupt)", name)
		default:
			t.report("%s has the alarm %v", name, a.Kind)
		}
	}
}

func (t *View) diagnoseNodes() {
	for _, n := range t.Nodes {
		reason := ""
		if n.Reason != "" {
			reason = ": " + n.Reason
		}
		switch n.Condition {
		case StateLeaving:
			t.report("%s is leaving the cluster, so do not stop it yet%s", n.Name, reason)
			t.advise("It stops by itself once other nodes have its shards.")
		case StateReady:
			if n.votersBehind >= BehindMin {
				t.report("%s is behind: it lacks %s entries of the log",
					n.Name, notation.Grouped(n.votersBehind))
				t.advise("It catches up by itself; stop no other node until then.")
			}
			if n.Drained && n.Reason != "" {
				t.report("%s is being drained%s", n.Name, reason)
			}
		case StateUnreachable:
			t.report("%s can't be asked from here, but other nodes are connected to it%s",
				n.Name, reason)
			t.advise("It may only be busy, so ask again. If it hangs, look at its log and " +
				"restart it. If its version is older, upgrade it.")
		case StateDown:
			t.diagnoseDown(&n, reason)
		case StateNotStarted:
			t.report("%s was added and has not started yet, at %s%s", n.Name, n.Peer, reason)
			t.advise(fmt.Sprintf("Start it with a new data directory and --join, or remove it "+
				"again: miruvor node remove %d", uint64(n.ID)))
		case StateJoining:
			t.report("%s is joining, so stop no other node: it waits for %s", n.Name, n.Reason)
		default:
			if t.Findings.WhyUnready(n.ID) == "" {
				t.report("%s waits for %s", n.Name, n.Reason)
			}
		}
	}
}

// ErrOtherCluster is the error of a node of another cluster. It serves at the last known address
// of one of ours, or it lost its data and was started with other settings.
var ErrOtherCluster = errors.New("a node of another cluster answers")

// diagnoseDown reports a node that does not run.
func (t *View) diagnoseDown(n *Node, reason string) {
	needy := t.shardsThatNeed(n.ID)
	replaces := t.SystemShardDown() == "" // its leader decides on that
	switch {
	case n.DeclaredLost && !n.Leaving:
		t.report("%s is down, and miruvor recover has taken it as lost", n.Name)
		t.advise("Never start it with its old data directory. Remove it with miruvor node " +
			"remove, or start it with an empty one.")
	case n.Leaving:
		t.report("%s is down, and is leaving the cluster%s", n.Name, reason)
		if !t.Serves && t.CopiesOn(n.ID) != "" && !n.DeclaredLost {
			t.advise("Start it with its data directory: its shards may need its vote.")
		}
	case n.Drained && slices.ContainsFunc(t.Shards, func(s Shard) bool { return s.Takes != 0 }):
		t.report("%s is down, and an open merge may need it", n.Name)
		t.advise("Start it with its data directory.")
	case (n.Lost || n.Drained && t.HasPlaces()) && t.CopiesOn(n.ID) == "":
		t.report("%s is down, and has no copies any more: other nodes have them", n.Name)
		t.advise("Remove it with miruvor node remove, or start it again.")
	case t.Findings.Has(n.ID, health.NodeFailed) && len(needy) == 0: // which has the remedy
		t.report("%s is down%s", n.Name, reason)
	case t.Findings.Has(n.ID, health.LinkMTU): // which has the remedy too
		t.report("%s does not answer%s", n.Name, reason)
	case t.startedNodes() == 2 && !t.Serves: // the other node alone can't give it a new replica
		t.report("%s is down%s", n.Name, reason)
		t.advise("Start it with its data directory. If that is lost, go on with the other " +
			"node: see miruvor recover --help.")
	case len(needy) > 0:
		t.report("%s is down%s; without it %s", n.Name, reason, t.haveNoMajority(needy))
		t.advise("Start it with its data directory: without a majority, no copy can be replaced.")
	case n.Lost && replaces:
		t.report("%s is down for so long that other nodes take over its copies: %s", n.Name,
			t.CopiesOn(n.ID))
		t.advise("Stop no other node until they have them.")
	case n.LostIn > 0 && replaces:
		t.report("%s is down%s; other nodes take over its copies in %v", n.Name, reason,
			roughly(n.LostIn))
		t.advise("Start it. If it is gone for good, remove it with miruvor node remove.")
	case strings.HasPrefix(n.Reason, ErrOtherCluster.Error()):
		t.report("%s is down%s", n.Name, reason)
		t.advise("If it was recovered or restored there, stop the nodes of this cluster, and let " +
			"them join it. Otherwise start it with its own settings and data directory.")
	default:
		t.report("%s is down%s", n.Name, reason)
		t.advise("Start it. If it runs, look at its log, and at the network between " +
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

// diagnoseMerges reports the merges that stay open because a replica has not taken the keys.
func (t *View) diagnoseMerges() {
	for _, s := range t.Shards {
		var late []string
		for _, r := range s.Replicas {
			if n := t.Node(r.Node); s.Takes != 0 && n != nil && n.State != StateReady {
				late = append(late, n.Name)
			}
		}
		if len(late) > 0 {
			t.report("the merge of shard %d into shard %d is open: it waits for %s",
				uint32(s.Takes), uint32(s.ID), strings.Join(late, ", "))
			t.advise("Start the nodes that are down, or remove those that it waits for. Until " +
				"then no drain or removal of another node ends.")
		}
	}
}

// warnOfLearners names the nodes that wait for their promotion.
func (t *View) warnOfLearners() {
	for _, n := range t.Nodes {
		if n.Learner && n.Condition == StateReady {
			t.Warnings = append(t.Warnings, fmt.Sprintf("%s is a learner, and has no vote. To "+
				"give it one, run miruvor node promote %[1]s.", n.Name))
		}
	}
}

// diagnoseFaultTolerance reports the shards that one more failure would stop.
func (t *View) diagnoseFaultTolerance() {
	var atRisk []kv.ShardID
	for i := range t.Shards {
		s := &t.Shards[i]
		voters, responsive := s.voters()
		for _, r := range s.Replicas {
			if !r.Learner && !r.Silent && !t.Findings.CountsForQuorum(r.Node, s.ID) {
				responsive--
			}
		}
		if t.isLed(s) && len(s.Replicas) > 2 && s.hasMajority() && responsive-1 < voters/2+1 &&
			responsive < len(s.Replicas) {
			atRisk = append(atRisk, s.ID)
		}
	}
	if len(atRisk) > 0 {
		t.report("if one more node fails, %s can't be read or written", t.nameShards(atRisk))
		t.advise("Stop no node before all copies answer.")
	}
}

// shardsWithoutSpace returns the shards that wait for a replica on n, which has no space for it.
func (t *View) shardsWithoutSpace(n *Node) (shards []kv.ShardID) {
	for _, s := range t.Shards {
		if n.Storage != nil && slices.Contains(n.Storage.NoRoomFor, s.ID) &&
			slices.ContainsFunc(s.Replicas, func(r Replica) bool { return r.Node == n.ID }) {
			shards = append(shards, s.ID)
		}
	}
	return shards
}

// diagnoseDisks reports nodes that will soon refuse puts, and slow disks.
func (t *View) diagnoseDisks() {
	for _, n := range t.Nodes {
		s := n.Storage
		isNamed := t.Findings.Has(n.ID, health.DiskSlow) || t.Findings.Has(n.ID, health.DiskHung)
		if s != nil && s.Slow && !isNamed { // an earlier release
			t.report("the disk of %s is slow, and writes wait for it: look for other programs "+
				"that use it, or for a failing disk", n.Name)
		}
		switch shardsWithoutSpace := t.shardsWithoutSpace(&n); {
		case s == nil:
		case len(shardsWithoutSpace) > 0:
			t.report("the disk of %s has no room for a copy of %s: %s free, of which it keeps %s",
				n.Name, t.nameShards(shardsWithoutSpace), notation.Size(s.FreeBytes),
				notation.Size(s.ReserveBytes))
			t.advise("Enlarge the disk, or run miruvor node drain. A new copy is stored beside " +
				"an old one first: if only one fits, undo the drain once the old one is gone.")
		case s.FreeBytes < 2*s.ReserveBytes && !t.Findings.Has(n.ID, health.DiskFull):
			t.report("the disk of %s is nearly full: %s free, and it stores no puts below %s",
				n.Name, notation.Size(s.FreeBytes), notation.Size(s.ReserveBytes))
			t.advise(adviceSpace)
		case s.QuotaBytes > 0 && s.InUseBytes > s.QuotaBytes/10*9:
			t.report("%s has stored %s, and refuses puts above its quota of %s",
				n.Name, notation.Size(s.InUseBytes), notation.Size(s.QuotaBytes))
			t.advise(adviceSpace)
		}
	}
}

// FormatTime formats a time as the texts of a View do.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// diagnoseBackups reports a last backup that is too old, or missing.
func (t *View) diagnoseBackups() {
	b := t.Backups
	if b == nil || !b.Late && (b.Time != nil || b.Problem == "") {
		return
	}
	what := "there is no backup in " + b.To
	if b.Time != nil {
		what = fmt.Sprintf("the last backup is of %s", FormatTime(*b.Time))
	}
	if b.Problem != "" {
		what += ": " + b.Problem
	}
	t.report("%s", what)
	t.advise(fmt.Sprintf("One is due every %v; the logs of the nodes say why there is none.",
		time.Duration(b.EverySeconds)*time.Second))
}

// diagnoseFutureBackup reports a backup dated in the future, which would mask later ones.
func (t *View) diagnoseFutureBackup() {
	if b := t.Backups; b != nil && b.FutureTime != nil {
		t.report("a backup in %s is dated in the future, %s, so it seems newer than later ones",
			b.To, FormatTime(*b.FutureTime))
		t.advise("Check the clocks of the nodes. If the date is wrong, remove the backup once " +
			"there is a newer one; miruvor backup list names it.")
	}
}

// shardsNamedMax is the maximum number of shards that a sentence names.
const shardsNamedMax = 6
