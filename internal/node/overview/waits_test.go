package overview_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

// n2 is leaving while n3 is down.
func TestLeavingNamesNodeThatIsDown(t *testing.T) {
	type replicas = []kv.ReplicaStatus
	for want, shard := range map[string]kv.ShardStatus{
		"it still has shard 1; n3 does not answer": {
			Replicas: replicas{{Node: 1}, {Node: 2}, {Node: 3, Learner: true}},
		},
		"it still has shard 1; copies are being made on n1; n3 does not answer": {
			Replicas:  replicas{{Node: 1, Learner: true}, {Node: 2}},
			ShardPlan: kv.ShardPlan{Nodes: []kv.NodeID{1, 3}},
		},
		"it still has shard 1": {Replicas: replicas{{Node: 1}, {Node: 2}}},
		verdict.NoPlaces:       {End: []byte("m"), Replicas: replicas{{Node: 1}}},
		"it has no shards any more, but shard 1 is finishing a merge; n3 does not answer": {
			Replicas:  replicas{{Node: 1}, {Node: 3, Learner: true}},
			ShardPlan: kv.ShardPlan{Takes: 2},
		},
	} {
		answers := threeNodes()
		answers[2] = kv.StatusAnswer{Node: 3, Err: errors.New("no answer")}
		for i := range answers[:2] {
			st := &answers[i].Status
			st.Nodes[1].Leaving, st.Nodes[2].Connected, st.Shards = true, false, nil
		}
		shard.ID, shard.Leader = 1, 1
		answers[0].Status.Shards = []kv.ShardStatus{
			{Leader: 1, Replicas: replicas{{Node: 1}}}, shard,
		}
		if view := overview.Merge(answers); view.Node(2).Reason != want {
			t.Errorf("%q, want %q", view.Node(2).Reason, want)
		}
	}
}

func TestSeveralAbsentNodesAreNamed(t *testing.T) {
	if got := verdict.NameAbsent([]string{"n2", "n3"}); got != "n2, n3 do not answer" {
		t.Error(got)
	}
}

func TestOpenMergeIsNamed(t *testing.T) {
	answers := threeNodes()
	answers[2] = kv.StatusAnswer{Node: 3, Err: errors.New("no answer")}
	for _, a := range answers[:2] {
		a.Status.Shards[1].Takes = 7
	}
	const want = "the merge of shard 7 into shard 1 is open: it waits for n3"
	if got := overview.Merge(answers).Troubles; !slices.Contains(got, want) {
		t.Errorf("%q", got)
	}
}

// JSON would have null for nil.
func TestShardsAreAListBeforeAnyIsKnown(t *testing.T) {
	if view := overview.Merge([]kv.StatusAnswer{{Status: kv.Status{Node: 1}}}); view.Shards == nil {
		t.Error("the shards are nil")
	}
}
