package placement

import (
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// declaring returns the reports in which n1 says that a recovery has taken some nodes as lost.
func (w *world) declaring(lost ...kv.NodeID) *Reports {
	answers := w.reports()
	for _, id := range lost {
		n := kv.NodeStatus{ID: id, Loss: kv.Loss{DeclaredLost: true}}
		answers[0].Status.Nodes = append(answers[0].Status.Nodes, n)
	}
	return NewReports(answers)
}

// plan has the planner look at reports, without any time passing, and returns its moves.
func (w *world) plan(r *Reports) (moves []Move) {
	w.planner.Look(w.now, &w.m, r)
	w.m, moves = w.planner.Next(w.now, &w.m, r)
	return moves
}

// That holds also if most nodes are lost: the others are a majority of those that can run.
func TestDeclaredNodesAreReplacedAtOnce(t *testing.T) {
	for _, lost := range [][]kv.NodeID{{7}, {4, 5, 6, 7}} {
		w := newWorld(t, 7, 7)
		for _, id := range lost {
			w.down[id] = true
		}
		r := w.declaring(lost...)
		w.planner.Look(w.now, &w.m, r)
		if left, ok := w.planner.Losses(w.now, &w.m, r)[7]; !ok || left != 0 {
			t.Errorf("of %v, n7 is replaced in %v: %v", lost, left, ok)
		}
		for range 20 {
			w.plan(w.declaring(lost...))
		}
		if slices.ContainsFunc(lost, w.m.HasReplica) {
			t.Errorf("%v are lost, and the shards are on %s", lost, placed(&w.m))
		}
	}
}

func TestDeclaredNodeKeepsItsPlace(t *testing.T) {
	w := newWorld(t, 5, 5)
	if r := w.declaring(5); r.cannotReturn(5) {
		t.Error("it runs with a new directory, and does not count for the majority")
	}
	if moves := w.plan(w.declaring(5)); len(moves) > 0 {
		t.Errorf("it runs with a new directory, and the planner moves %+v", moves)
	}
	w.down[5], w.planner.ReplaceAfter = true, 0
	if moves := w.plan(w.declaring(5)); len(moves) > 0 {
		t.Errorf("nodes are never replaced, and the planner moves %+v", moves)
	}
}

// The leaders have just been elected, and have not found the node silent yet.
func TestNoBalancingBesideUnreachableCopy(t *testing.T) {
	w := newWorld(t, 3, 4)
	w.join("")
	w.down[3] = true
	answers := w.reports()
	for _, s := range answers[0].Status.Shards {
		for i := range s.Replicas {
			s.Replicas[i].Silent = false
		}
	}
	if moves := w.plan(NewReports(answers)); len(moves) > 0 {
		t.Errorf("it moves %+v", moves)
	}
}
