package overview_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

// threeNodes returns the answers of three nodes with one shard of keys.
func threeNodes() []kv.StatusAnswer {
	var answers []kv.StatusAnswer
	for self := kv.NodeID(1); self <= 3; self++ {
		status := kv.Status{
			Cluster: 7, Node: self, Name: self.String(), Revision: 5, Ready: true,
		}
		for id := kv.NodeID(1); id <= 3; id++ {
			status.Nodes = append(status.Nodes, kv.NodeStatus{
				ID: id, Name: id.String(), Connected: true,
			})
		}
		for id := range kv.ShardID(2) {
			shard := kv.ShardStatus{ID: id, Leader: 1, Term: 2}
			if self == 1 {
				shard.Replicas = []kv.ReplicaStatus{
					{ID: 1, Node: 1}, {ID: 2, Node: 2}, {ID: 3, Node: 3},
				}
			}
			status.Shards = append(status.Shards, shard)
		}
		answers = append(answers, kv.StatusAnswer{Node: self, Status: status})
	}
	return answers
}

func TestMerge(t *testing.T) {
	refused := errors.New("no answer")
	for name, test := range map[string]struct {
		do func(a []kv.StatusAnswer)
		// want must be in the trouble and the advice, both empty for no problem.
		want, advice string
		serves       bool
	}{
		"all is well": {func([]kv.StatusAnswer) {}, "", "", true},
		"a node hangs": {func(a []kv.StatusAnswer) {
			a[2] = kv.StatusAnswer{Node: 3, Err: refused}
		}, "n3 can't be asked from here, but other nodes are connected", "restart it", true},
		"a node is down": {func(a []kv.StatusAnswer) {
			a[2] = kv.StatusAnswer{Node: 3, Err: refused}
			a[0].Status.Nodes[2].Connected, a[1].Status.Nodes[2].Connected = false, false
		}, "n3 is down: no answer", "Start it", true},
		"a shard has no leader": {func(a []kv.StatusAnswer) {
			for i := range a {
				a[i].Status.Shards[1].Leader, a[i].Status.Shards[1].Replicas = 0, nil
			}
		}, "shard 1 can't be read or written", "An election takes", false},
		"backups fail": {func(a []kv.StatusAnswer) {
			last := time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)
			a[0].Status.Backups = &kv.BackupStatus{
				EverySeconds: 3600, Time: &last, Late: true, Problem: "no bucket",
			}
			a[1].Status.Backups = &kv.BackupStatus{EverySeconds: 3600, Late: true}
		}, "the last backup is of 2026-03-04 05:06 UTC: no bucket", "every 1h0m0s", true},
		"a backup has failed once": {func(a []kv.StatusAnswer) {
			var last time.Time
			a[0].Status.Backups = &kv.BackupStatus{EverySeconds: 3600, Time: &last, Problem: "x"}
		}, "", "", true},
		"the first backup has failed": {func(a []kv.StatusAnswer) {
			a[2].Status.Backups = &kv.BackupStatus{To: "s3://b/", Problem: "no keys"}
		}, "there is no backup in s3://b/: no keys", "", true},
		"a disk is full": {func(a []kv.StatusAnswer) {
			a[1].Status.Alarms = []kv.Alarm{{Node: 2, Kind: kv.AlarmNoSpace}}
		}, "n2 had no space left, so its shards refuse puts: make room", "", false},
		"a node leaves": {func(a []kv.StatusAnswer) {
			a[0].Status.Nodes[2].Leaving = true
			a[0].Status.Nodes = append(a[0].Status.Nodes, kv.NodeStatus{
				ID: 4, Name: "n4", Connected: true,
			})
			a[0].Status.Shards[1].Replicas = append(a[0].Status.Shards[1].Replicas,
				kv.ReplicaStatus{ID: 4, Node: 4, Learner: true})
		}, "n3 is leaving the cluster, so do not stop it yet: it still has shards 0, 1; " +
			"copies are being made on n4", "stops by itself", true},
		"a node that is down leaves": {func(a []kv.StatusAnswer) {
			a[2] = kv.StatusAnswer{Node: 3, Err: refused}
			a[0].Status.Nodes[2].Connected, a[1].Status.Nodes[2].Connected = false, false
			a[0].Status.Nodes[2].Leaving = true
		}, "n3 is down, and is leaving the cluster: it still has shards 0, 1", "", true},
	} {
		answers := threeNodes()
		test.do(answers)
		view := overview.Merge(answers)
		if view.Serves != test.serves || len(view.Advice) != len(view.Troubles) {
			t.Errorf("%s: %+v", name, view)
		}
		if len(view.Troubles) == 0 {
			view.Troubles, view.Advice = []string{""}, []string{""}
		}
		if !strings.HasPrefix(view.Troubles[0], test.want) ||
			(test.want == "") != (view.Troubles[0] == "") ||
			!strings.Contains(view.Advice[0], test.advice) {
			t.Errorf("%s: %q, %q", name, view.Troubles, view.Advice)
		}
	}
}

// TestBackupOfTheFuture: only one node knows of it, and not the one with the last backup.
func TestBackupOfTheFuture(t *testing.T) {
	a, last := threeNodes(), time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)
	a[0].Status.Backups = &kv.BackupStatus{To: "/b", Time: &last}
	a[1].Status.Backups = &kv.BackupStatus{To: "/b", FutureTime: new(last.AddDate(1, 0, 0))}
	view := overview.Merge(a)
	const want = "a backup in /b is dated in the future, 2027-03-04 05:06 UTC"
	if !view.Serves || len(view.Troubles) != 1 || !strings.HasPrefix(view.Troubles[0], want) ||
		!strings.Contains(view.Advice[0], "clocks") {
		t.Errorf("%q, %q", view.Troubles, view.Advice)
	}
}

// TestAdviceWithoutMajority: what to do depends on why a majority is missing.
func TestAdviceWithoutMajority(t *testing.T) {
	want := func(answers []kv.StatusAnswer, trouble, advice string) {
		t.Helper()
		view := overview.Merge(answers)
		if view.Serves || !strings.HasPrefix(view.Troubles[0], trouble) ||
			!strings.Contains(view.Advice[0], advice) {
			t.Errorf("%q, %q; want %q, %q", view.Troubles, view.Advice, trouble, advice)
		}
	}
	a := threeNodes() // two have lost their data
	for i := range a[:2] {
		a[i].Status.Ready, a[i].Status.Joining, a[i].Status.Shards = false, true, nil
	}
	a[2].Status.Ready, a[2].Status.Shards[0].Leader = false, 0
	want(a, "shard 0 can't be read or written", "rebuild --undo")

	a = threeNodes()[2:] // only one was started
	a[0].Status.Nodes[0].Connected, a[0].Status.Nodes[1].Connected = false, false
	a[0].Status.Ready, a[0].Status.Shards = false, nil
	want(a, "no node that answers has reached a leader", "Start the nodes that are down")

	a[0].Status.Nodes = a[0].Status.Nodes[1:] // one of two is lost
	if advice := overview.Merge(a).Advice; !strings.Contains(advice[1], "the other node") {
		t.Errorf("with one of two nodes: %q", advice)
	}
}

// TestNoKeyWithoutSystemShard: several shards need the system shard, although they have leaders.
func TestNoKeyWithoutSystemShard(t *testing.T) {
	a := threeNodes()
	for i := range a {
		a[i].Status.Ready, a[i].Status.Shards = false, a[i].Status.Shards[1:]
	}
	const want = "no key can be read or written: shard 0, the system shard, is on none of the nodes"
	if troubles := overview.Merge(a).Troubles; strings.HasPrefix(troubles[0], want) {
		t.Errorf("with one shard, which gives its own revisions: %q", troubles)
	}
	for i := range a {
		a[i].Status.Shards[0].End = []byte("m")
	}
	if troubles := overview.Merge(a).Troubles; !strings.HasPrefix(troubles[0], want) {
		t.Errorf("with several shards: %q", troubles)
	}
}

func TestTrafficIsOfAllReplicas(t *testing.T) {
	answers := threeNodes()
	answers[0].Status.Shards[1].Traffic = kv.Traffic{Reads: 1, Writes: 7}
	answers[2].Status.Shards[1].Traffic = kv.Traffic{Reads: 20}
	if got := overview.Merge(answers).Shards[1].Traffic; got.Reads != 21 || got.Writes != 7 {
		t.Errorf("%+v", got)
	}
}

// TestCopiesWithoutALeader: the map names the copies that do not answer.
func TestCopiesWithoutALeader(t *testing.T) {
	for name, test := range map[string]struct {
		leader            kv.NodeID
		connected, silent bool
	}{
		"no leader":                      {0, true, true},
		"the leader is down":             {1, false, true},
		"the others only can't be asked": {1, true, false},
	} {
		a := threeNodes()[2:]
		a[0].Status.Nodes[0].Connected = test.connected
		a[0].Status.Nodes[1].Connected = test.connected
		for i := range a[0].Status.Shards {
			s := &a[0].Status.Shards[i]
			s.Leader, s.Nodes = test.leader, []kv.NodeID{1, 2, 3}
		}
		view := overview.Merge(a)
		want := []verdict.Replica{
			{Node: 3, NodeName: "n3"},
			{Node: 1, NodeName: "n1", Silent: test.silent},
			{Node: 2, NodeName: "n2", Silent: test.silent},
		}
		if got := view.Shards[1].Replicas; !slices.Equal(got, want) || view.Serves == test.silent {
			t.Errorf("%s: the copies are %+v; it serves: %v", name, got, view.Serves)
		}
	}
}

// A copy that is being made does not put its node behind, and is not silent.
func TestLearnerIsNotBehind(t *testing.T) {
	for _, learner := range []bool{false, true} {
		a := threeNodes()
		a[0].Status.Shards[1].Replicas[2] = kv.ReplicaStatus{
			Node: 3, Match: 1, Lag: 5000, Silent: true, Learner: learner,
		}
		view := overview.Merge(a)
		behind := strings.Contains(strings.Join(view.Troubles, " "), "n3 is behind")
		if silent := view.Shards[1].Replicas[2].Silent; behind == learner || silent == learner {
			t.Errorf("a learner: %v; behind: %v; silent: %v", learner, behind, silent)
		}
	}
}

func TestDrainedNodeIsDown(t *testing.T) {
	a := threeNodes()[:2]
	a[0].Status.Nodes[2].Connected, a[1].Status.Nodes[2].Connected = false, false
	a[0].Status.Nodes[2].Drained, a[0].Status.Nodes[2].LostIn = true, 1800
	for i := range a[0].Status.Shards {
		s := &a[0].Status.Shards[i]
		s.Replicas = s.Replicas[:2]
	}
	if got := overview.Merge(a).Troubles[0]; !strings.Contains(got, "has no copies any more") {
		t.Error(got)
	}
}

func TestNodeThatWasAdded(t *testing.T) {
	for want, n := range map[string]kv.NodeStatus{
		"n4 was added and has not started yet": {
			ID: 4, Name: "n4", Contact: kv.Contact{Unmet: true},
		},
		"node 4 was added and has not started yet": {ID: 4, Loss: kv.Loss{LostIn: 1800}},
		"n4 is down": {ID: 4, Name: "n4", Joining: true},
	} {
		a := threeNodes()
		a[0].Status.Nodes = append(a[0].Status.Nodes, n)
		view := overview.Merge(a)
		if !view.Serves || len(view.Troubles) != 1 || !strings.HasPrefix(view.Troubles[0], want) ||
			!strings.HasPrefix(view.Advice[0], "Start it") {
			t.Errorf("%q, %q; want %q", view.Troubles, view.Advice, want)
		}
	}
}

// A node that was down all the while has not met one that the others know.
func TestNodeThatOthersHaveMetIsDown(t *testing.T) {
	a := threeNodes()
	for i := range a {
		n4 := kv.NodeStatus{ID: 4, Name: "n4", Contact: kv.Contact{Unmet: i == 0}}
		a[i].Status.Nodes = append(a[i].Status.Nodes, n4)
	}
	if got := overview.Merge(a).Nodes[3].Condition; got != verdict.StateDown {
		t.Errorf("n4 is %s", got)
	}
}

// The only earlier node has a new directory, and so has not met one that has run for long.
func TestNodeThatHasRunIsDown(t *testing.T) {
	for _, declared := range []bool{false, true} {
		a := threeNodes()[:1]
		n4 := kv.NodeStatus{ID: 4, Name: "n4", Contact: kv.Contact{Unmet: true}}
		n4.DeclaredLost = declared
		a[0].Status.Nodes = append(a[0].Status.Nodes, n4)
		if !declared {
			a[0].Status.Shards[0].Replicas[2].Node = 4
		}
		if got := overview.Merge(a).Nodes[3].Condition; got != verdict.StateDown {
			t.Errorf("declared as lost: %v; n4 is %s", declared, got)
		}
	}
}

// An alarm may be of a node that has left. Another node may have the name n4.
func TestUnknownNodeIsCalledByID(t *testing.T) {
	a := threeNodes()
	a[0].Status.Alarms = []kv.Alarm{{Node: 4, Kind: kv.AlarmNoSpace}}
	if got := overview.Merge(a).Troubles; len(got) != 1 || !strings.HasPrefix(got[0], "node 4 ") ||
		strings.Contains(got[0], "make room") {
		t.Errorf("%q", got)
	}
}

// Two nodes with a third that was only added are a cluster of two, which lacks no copies.
func TestNodeThatIsNotStartedDoesNotCount(t *testing.T) {
	a := threeNodes()[:2]
	for i := range a {
		a[i].Status.Replicas, a[i].Status.Nodes[2] = 3, kv.NodeStatus{ID: 3, Joining: true}
	}
	for i := range a[0].Status.Shards {
		s := &a[0].Status.Shards[i]
		s.Replicas = s.Replicas[:2]
	}
	view := overview.Merge(a)
	if view.Nodes[2].Condition != verdict.StateNotStarted || len(view.Troubles) != 1 ||
		len(view.Warnings) != 1 {
		t.Errorf("%+v, %q, %q", view.Nodes[2], view.Troubles, view.Warnings)
	}
}

// After a recovery the lost node has no copies, though it has run before.
func TestMissingCopiesOfNodeThatIsDown(t *testing.T) {
	a := threeNodes()[:2]
	for i := range a {
		a[i].Status.Replicas = 3
		a[i].Status.Nodes[2] = kv.NodeStatus{ID: 3, Name: "n3", Joining: true}
	}
	for i := range a[0].Status.Shards {
		s := &a[0].Status.Shards[i]
		s.Replicas = s.Replicas[:2]
	}
	advice := strings.Join(overview.Merge(a).Advice, "\n")
	if !strings.Contains(advice, "replace the nodes that are down") {
		t.Errorf("the advice is %q", advice)
	}
}

// TestJoiningCopyIsNoCopyYet: all is not well before it votes.
func TestJoiningCopyIsNoCopyYet(t *testing.T) {
	a := threeNodes()
	for i := range a {
		a[i].Status.Replicas = 3
	}
	a[0].Status.Shards[1].Replicas[2].Learner = true
	troubles := strings.Join(overview.Merge(a).Troubles, "\n")
	if !strings.Contains(troubles, "too few copies of shard 1: 2 instead of 3") {
		t.Errorf("the troubles are %q", troubles)
	}
}

// TestTooFewCopies: n3 has no copies.
func TestTooFewCopies(t *testing.T) {
	const (
		trouble = "too few copies of shards 0, 1: 2 instead of 3, and none of them may fail"
		toCome  = "copies of shards 0, 1 are still to be made"
	)
	for name, test := range map[string]struct {
		do                      func(*kv.Status)
		trouble, advice, toCome string
	}{
		"it is drained": {
			func(s *kv.Status) { s.Nodes[2].Drained = true }, trouble, "drain n3 --undo", "",
		},
		"it is drained no more": {func(*kv.Status) {}, trouble, "by themselves", toCome},
		"two are enough":        {func(s *kv.Status) { s.Replicas = 2 }, "", "", ""},
		"earlier versions":      {func(s *kv.Status) { s.Replicas = 0 }, "", "", ""},
		"it is no member": {func(s *kv.Status) {
			if s.Nodes = s.Nodes[:2]; s.Node == 3 {
				s.Node, s.Name = 2, "n2"
			}
		}, "", "", ""},
	} {
		a := threeNodes()
		for i := range a[0].Status.Shards {
			s := &a[0].Status.Shards[i]
			s.Replicas = s.Replicas[:2]
		}
		a[2].Status.Shards = nil
		for i := range a {
			a[i].Status.Replicas = 3
			test.do(&a[i].Status)
		}
		view := overview.Merge(a)
		if strings.Join(view.Troubles, "") != test.trouble || view.CopiesToCome() != test.toCome ||
			!strings.Contains(strings.Join(view.Advice, ""), test.advice) || !view.Serves {
			t.Errorf("%s: %q, %q, %q", name, view.Troubles, view.Advice, view.CopiesToCome())
		}
		if warns := len(view.Warnings) > 0; warns != (len(view.Nodes) == 2) {
			t.Errorf("%s: %d nodes, warnings %q", name, len(view.Nodes), view.Warnings)
		}
	}
}

func TestLeaderIsNotBehindItself(t *testing.T) {
	answers := threeNodes()
	for i := range 2 {
		r := &answers[0].Status.Shards[1].Replicas[i]
		r.Match, r.Lag = 9, 1
	}
	if got := overview.Merge(answers).Shards[1].Replicas; got[0].Lag != 0 || got[1].Lag != 1 {
		t.Errorf("replicas %+v, want only the follower behind", got)
	}
}

func TestDrainOfTheLastNodeOfAZone(t *testing.T) {
	answers := append(threeNodes(), kv.StatusAnswer{Node: 4, Status: kv.Status{
		Node: 4, Name: "n4", Ready: true,
		Nodes: []kv.NodeStatus{{ID: 4, Name: "n4", Drained: true}},
	}})
	for i, zone := range "aabc" {
		answers[i].Status.Zone = string(zone)
	}
	view := overview.Merge(answers)
	if len(view.Troubles) != 1 || !strings.Contains(view.Troubles[0], "if the zone a fails") ||
		!strings.Contains(view.Advice[0], "Too few zones are left without n4") {
		t.Errorf("troubles %q, advice %q", view.Troubles, view.Advice)
	}
}

func TestTooFewZones(t *testing.T) {
	for zones, want := range map[string]int{"abc": 0, "aaa": 0, "aab": 1} {
		answers := threeNodes()
		for i, zone := range zones {
			answers[i].Status.Zone = string(zone)
		}
		if got := overview.Merge(answers).Warnings; len(got) != want {
			t.Errorf("%s: warnings %q", zones, got)
		}
	}
}

// A majority in one zone is a problem only if other nodes could prevent it. Each letter is the
// zone of a node; the first three have the copies.
func TestMajorityInOneZone(t *testing.T) {
	const warning = "if the zone a fails, shards 0, 1 can't be read or written: " +
		"most copies are there"
	for zones, want := range map[string]string{
		"abc": "", "aab": "", "aabb": "", "abca": "", "aabc": warning, "aaabc": warning,
	} {
		answers := threeNodes()
		for i, zone := range zones {
			if id := kv.NodeID(i + 1); i >= 3 {
				status := kv.Status{Node: id, Name: id.String(), Ready: true}
				answers = append(answers, kv.StatusAnswer{Node: id, Status: status})
			}
			answers[i].Status.Zone = string(zone)
		}
		if got := strings.Join(overview.Merge(answers).Troubles, "; "); got != want {
			t.Errorf("%s: %q", zones, got)
		}
	}
}
