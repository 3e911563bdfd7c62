package overview_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

// twoOfFiveDown returns the answers of threeNodes, in a cluster whose n4 and n5 are down.
// Only n3 has a copy of shard 1. Its other voters are n4 and n5.
func twoOfFiveDown(down kv.NodeStatus) []kv.StatusAnswer {
	a := threeNodes()
	for i := range a {
		for down.ID = 4; down.ID <= 5; down.ID++ {
			down.Name = down.ID.String()
			a[i].Status.Nodes = append(a[i].Status.Nodes, down)
		}
		a[i].Status.Shards = a[i].Status.Shards[:1]
	}
	alone := kv.ShardStatus{ID: 1, Term: 2}
	alone.Nodes = []kv.NodeID{3, 4, 5}
	a[2].Status.Shards = append(a[2].Status.Shards, alone)
	return a
}

// told returns the troubles of a view, each followed by its advice.
func told(view *overview.View) (text string) {
	for i, trouble := range view.Troubles {
		text += trouble + " | " + view.Advice[i] + "\n"
	}
	return text
}

// A learner never campaigns, so it names the last leader for ever.
func TestLeaderThatOnlyALearnerNames(t *testing.T) {
	for _, leader := range []kv.NodeID{3, 4} { // one has stepped down, one is down
		a := twoOfFiveDown(kv.NodeStatus{Client: "there", Leaving: true})
		learner := kv.ShardStatus{ID: 1, Term: 2, Leader: leader, Commit: 1, Joining: true}
		learner.Nodes = []kv.NodeID{1, 2, 3}
		a[0].Status.Shards = append(a[0].Status.Shards, learner)
		a[1].Status.Shards = append(a[1].Status.Shards, learner)
		view := overview.Merge(a)
		if view.Serves || view.Shards[1].Leader != 0 || view.Nodes[leader-1].Leads != 0 ||
			!strings.Contains(told(&view), "n4 is down, and is leaving the cluster: it still has "+
				"shard 1; n5 does not answer; shard 1 has no majority") {
			t.Errorf("with the leader %v: %+v\n%s", leader, view.Shards[1], told(&view))
		}
	}
}

// The leader may have answered before its election.
func TestLeaderOfALaterTerm(t *testing.T) {
	a := threeNodes()
	a[1].Status.Shards[1].Leader, a[1].Status.Shards[1].Term = 3, 3
	if view := overview.Merge(a); !view.Serves || view.Shards[1].Leader != 3 {
		t.Errorf("%+v\n%s", view.Shards[1], told(&view))
	}
}

func TestLeaderWasJustKilled(t *testing.T) {
	a := threeNodes()[1:]
	for i := range a {
		a[i].Status.Nodes[0].Connected = false
		for j := range a[i].Status.Shards {
			a[i].Status.Shards[j].Nodes = []kv.NodeID{1, 2, 3}
		}
	}
	view := overview.Merge(a)
	if view.Serves || view.Nodes[0].Leads != 0 || view.Shards[1].LeaderName != "" ||
		!strings.HasPrefix(view.Advice[0], "An election takes") ||
		strings.Contains(told(&view), "may be old") {
		t.Errorf("%+v\n%s", view.Nodes[0], told(&view))
	}
}

func TestNobodyTakesOverWithoutMajority(t *testing.T) {
	for _, loss := range []kv.Loss{{}, {LostIn: 1800}, {Lost: true}} {
		a := twoOfFiveDown(kv.NodeStatus{Client: "there", Loss: loss})
		view := overview.Merge(a)
		const want = "n4 is down; without it shard 1 has no majority | Start it with its data"
		text := told(&view)
		if strings.Contains(text, "take over") || !strings.Contains(text, want) {
			t.Errorf("%+v:\n%s", loss, text)
		}

		// Now shard 1 has its majority, but the system shard, which decides, has none.
		a[0].Status.Shards = threeNodes()[0].Status.Shards
		a[0].Status.Shards[1].Replicas[2].Node = 4
		a[0].Status.Shards[0].Replicas = []kv.ReplicaStatus{{Node: 1}, {Node: 5}}
		view = overview.Merge(a)
		if text := told(&view); strings.Contains(text, "take over") {
			t.Errorf("%+v, without the system shard:\n%s", loss, text)
		}
	}
}

func TestMapMayBeOld(t *testing.T) {
	view := overview.Merge(twoOfFiveDown(kv.NodeStatus{Client: "there"}))
	isOld := func(trouble string) bool {
		return strings.HasPrefix(trouble, "this shard map may be old") &&
			strings.Contains(trouble, "copies of shard 1 ")
	}
	if !slices.ContainsFunc(view.Troubles, isOld) {
		t.Error(told(&view))
	}
}

// An election while one node joins is no reason to think of a recovery. With two it is.
func TestAdviceOnNodesThatJoin(t *testing.T) {
	answers := threeNodes()
	for i := range answers {
		shard := &answers[i].Status.Shards[1]
		shard.Leader, shard.Replicas, shard.Nodes = 0, nil, []kv.NodeID{1, 2, 3}
	}
	for i, want := range []string{"An election takes", "have begun without their data"} {
		answers[2-i].Status.Ready, answers[2-i].Status.Joining = false, true
		if advice := overview.Merge(answers).Advice[0]; !strings.Contains(advice, want) {
			t.Errorf("%d nodes join: %s", i+1, advice)
		}
	}
}
