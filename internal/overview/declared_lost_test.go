package overview_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/overview"
)

// Nobody is told to start a node that a recovery has taken as lost, also while shards still wait
// for their recovery, or for the node's removal.
func TestNodeThatWasDeclaredLost(t *testing.T) {
	for _, leaving := range []bool{false, true} {
		a := threeNodes()
		a[2] = overview.Answer{Node: 3, Err: errors.New("no answer")}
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
