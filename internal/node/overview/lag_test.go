package overview_test

import (
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

// A new leader takes its whole log for the lag of a replica that has not answered it yet.
func TestLagThatTheLeaderDoesNotKnow(t *testing.T) {
	for name, test := range map[string]struct {
		do   func(a []kv.StatusAnswer) []kv.StatusAnswer
		want uint64
	}{
		"the node is down":  {func(a []kv.StatusAnswer) []kv.StatusAnswer { return a[:2] }, 0},
		"the node tells it": {func(a []kv.StatusAnswer) []kv.StatusAnswer { return a }, 3},
		"the node has no copy": {func(a []kv.StatusAnswer) []kv.StatusAnswer {
			a[2].Status.Shards = a[2].Status.Shards[:1]
			return a
		}, 5000},
		"the leader knows it": {func(a []kv.StatusAnswer) []kv.StatusAnswer {
			a[0].Status.Shards[1].Replicas[2] = kv.ReplicaStatus{Node: 3, Match: 4000, Lag: 1000}
			return a[:2]
		}, 1000},
	} {
		a := threeNodes()
		for i, applied := range []uint64{5000, 5000, 4997} {
			a[i].Status.Shards[1].Commit, a[i].Status.Shards[1].Applied = applied, applied
		}
		a[0].Status.Shards[1].Replicas[2].Lag = 5000
		view := overview.Merge(test.do(a))
		if got := view.Nodes[2].Behind; got != test.want {
			t.Errorf("%s: n3 is %d behind, want %d", name, got, test.want)
		}
	}
}
