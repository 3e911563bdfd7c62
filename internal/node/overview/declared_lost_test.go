package overview_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

// Nobody is told to start a node that a recovery has taken as lost, also while shards still wait
// for their recovery, or for the node's removal.
func TestNodeThatWasDeclaredLost(t *testing.T) {
	for _, leaving := range []bool{false, true} {
		a := threeNodes()
		a[2] = kv.StatusAnswer{Node: 3, Err: errors.New("no answer")}
		for i := range a[:2] {
			a[i].Status.Nodes[2].Connected, a[i].Status.Nodes[2].Leaving = false, leaving
			a[i].Status.Shards[1].Leader, a[i].Status.Shards[1].Replicas = 0, nil
		}
		a[0].Status.Nodes[2].DeclaredLost = true
		advice := strings.Join(overview.Merge(a).Advice, "\n")
		warns := strings.Contains(advice, "Never start")
		if strings.Contains(advice, "Start ") || warns == leaving {
			t.Errorf("leaving %v: %s", leaving, advice)
		}
	}
}

// The removal of a node waits for a shard without a majority. Only a recovery helps if the shard's
// nodes were taken as lost.
func TestRemovalWaitsForRecovery(t *testing.T) {
	for declared, want := range []string{
		"until nodes that are down are started", "until nodes that are down are started",
		"shards 0, 1 have no majority without the lost nodes: see miruvor recover --help",
	} {
		a := threeNodes()[:1]
		st := &a[0].Status
		st.Shards[1].Leader, st.Shards[1].Replicas = 0, nil
		st.Shards[1].Nodes = []kv.NodeID{1, 2, 3}
		st.Nodes[1].Connected, st.Nodes[2].Connected, st.Nodes[2].Leaving = false, false, true
		for i := range declared {
			st.Nodes[2-i].DeclaredLost = true
		}
		view := overview.Merge(a)
		if got := view.Node(3).Reason; !strings.HasSuffix(got, want) {
			t.Errorf("%d are lost: %s", declared, got)
		}
	}
}
