package placement

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// moveByHand moves a copy, and fails if that is refused.
func (w *world) moveByHand(shard kv.ShardID, from, to kv.NodeID) (warning string) {
	w.t.Helper()
	next, warning, err := w.m.MoveCopy(Move{Shard: shard, From: from, To: to},
		NewReports(w.reports()))
	if err != nil {
		w.t.Fatal(err)
	}
	w.m = next
	return warning
}

// A copy that was moved by hand stays for an hour. Others move instead to balance the
// nodes.
func TestHandMovesStay(t *testing.T) {
	w := newWorld(t, 3, 6)
	w.join("")
	w.rest(20)
	s := &w.m.Shards[slices.IndexFunc(w.m.Shards, func(s Shard) bool {
		return !slices.Contains(s.Nodes, 4)
	})]
	shard, from := s.ID, s.Nodes[1]
	w.moveByHand(shard, from, 4)
	mustBeThere := func() {
		t.Helper()
		if nodes := w.m.Shard(shard).Nodes; slices.Contains(nodes, from) {
			t.Fatalf("%v was moved back: %v", shard, nodes)
		}
	}
	for range 50 {
		w.step(time.Minute)
		mustBeThere()
	}
	if copies, _ := w.shares(); slices.Max(copies)-slices.Min(copies) > 1 {
		t.Errorf("the shares are %v", copies)
	}
	for range 50 {
		w.step(time.Minute)
	}
	mustBeThere() // nobody has more than its share
	if w.planner.hand.stays(w.now, shard) {
		t.Error("the shard is never moved again")
	}
}

// The rules of the planner hold for operators, too.
func TestHandMovesAreRefused(t *testing.T) {
	for text, c := range map[string]struct {
		move  Move
		want  error
		spoil func(w *world, a []kv.StatusAnswer)
	}{
		"there is no shard 9":            {Move{Shard: 9, From: 1, To: 4}, kv.ErrInvalid, nil},
		"n4 has no copy of shard 1":      {Move{Shard: 1, From: 4, To: 4}, kv.ErrInvalid, nil},
		"n2 has a copy of shard 1 alrea": {Move{Shard: 1, From: 1, To: 2}, kv.ErrInvalid, nil},
		"node not found":                 {Move{Shard: 1, From: 1, To: 7}, kv.ErrNodeNotFound, nil},
		"n4 is leaving the cluster": {
			Move{Shard: 1, From: 1, To: 4},
			kv.ErrInvalid,
			func(w *world, _ []kv.StatusAnswer) { w.m.Nodes[3].State = NodeLeaving },
		},
		"n4 does not answer": {
			Move{Shard: 1, From: 1, To: 4},
			kv.ErrNotReady,
			func(_ *world, a []kv.StatusAnswer) { a[3].Err = errors.New("down") },
		},
		"the disk of n4 is slow": {
			Move{Shard: 1, From: 1, To: 4},
			kv.ErrNotReady,
			func(_ *world, a []kv.StatusAnswer) { a[3].Status.Storage.Slow = true },
		},
		"n4 has no room": {
			Move{Shard: 1, From: 1, To: 4},
			kv.ErrNoSpace,
			func(_ *world, a []kv.StatusAnswer) { a[3].Status.Storage.FreeBytes = 1 },
		},
		"shard 1 has no leader": {
			Move{Shard: 1, From: 1, To: 4},
			kv.ErrNoLeader,
			func(_ *world, a []kv.StatusAnswer) { a[0].Status.Shards[1].Replicas = nil },
		},
		"shard 1 is being split": {
			Move{Shard: 1, From: 1, To: 4},
			kv.ErrConflict,
			func(w *world, _ []kv.StatusAnswer) { w.m.Shards[0].Split = &Split{} },
		},
		"a copy of shard 1 is being moved": {
			Move{Shard: 1, From: 1, To: 4},
			kv.ErrConflict,
			func(_ *world, a []kv.StatusAnswer) {
				a[0].Status.Shards[1].Replicas[2].Learner = true
			},
		},
		"n4 is getting another copy": {
			Move{Shard: 1, From: 1, To: 4},
			kv.ErrConflict,
			func(w *world, _ []kv.StatusAnswer) { w.m.Shards[1].Nodes = []kv.NodeID{4, 2, 3} },
		},
	} {
		w := newWorld(t, 3, 2)
		next, err := w.m.Join("n4", "n4", w.told())
		if err != nil {
			t.Fatal(err)
		}
		w.m = next
		answers := w.reports()
		if c.spoil != nil {
			c.spoil(w, answers)
		}
		_, _, err = w.m.MoveCopy(c.move, NewReports(answers))
		if !errors.Is(err, c.want) || !strings.HasPrefix(err.Error(), text) {
			t.Errorf("refused with %v, want %s", err, text)
		}
	}
}

func TestMoveBackNamesTheTargetThatIsDown(t *testing.T) {
	w := newWorld(t, 3, 2)
	next, err := w.m.Join("n4", "n4", w.told())
	if err != nil {
		t.Fatal(err)
	}
	w.m = next
	answers := w.reports()
	w.m.Shards[0].Nodes, answers[3].Err = []kv.NodeID{1, 2, 4}, errors.New("down")
	_, _, err = w.m.MoveCopy(Move{Shard: 1, From: 4, To: 3}, NewReports(answers))
	if !errors.Is(err, kv.ErrConflict) || !strings.Contains(err.Error(), "waits for n4 to be") {
		t.Errorf("refused with %v", err)
	}
}

// An operator whose command was interrupted repeats it: the second time changes nothing,
// whether the copy is complete or not.
func TestHandMoveTwice(t *testing.T) {
	w := newWorld(t, 3, 2)
	w.join("")
	w.moveByHand(1, 2, 4)
	version := w.m.Version()
	w.moveByHand(1, 2, 4)
	if w.m.Version() != version {
		t.Errorf("the second time makes a new map: %v", w.m.Shard(1).Nodes)
	}
}

// A lost node can be emptied by hand. Two copies in one zone get a warning.
func TestHandMoves(t *testing.T) {
	w := newWorld(t, 3, 2)
	w.zones[1], w.zones[2], w.zones[3] = "a", "b", "c"
	w.join("b")
	w.down[2] = true
	if warning := w.moveByHand(1, 2, 4); warning != "" {
		t.Errorf("warned: %s", warning)
	}
	w.down[2] = false
	want := "n4 is in the zone b, as n2: if the zone fails, shard 2 loses 2 copies"
	if warning := w.moveByHand(2, 1, 4); warning != want {
		t.Errorf("warned: %q", warning)
	}
}

// The system shard stays where an operator has moved it, like the others.
func TestSystemShardStays(t *testing.T) {
	w := newWorld(t, 3, 1)
	w.zones[1], w.zones[2], w.zones[3] = "a", "b", "c"
	w.join("a")
	w.rest(20)
	w.moveByHand(kv.SystemShard, 3, 4)
	if moves := w.step(time.Minute); len(moves) > 0 {
		t.Errorf("at once: %v", moves)
	}
	if moves := w.step(time.Hour); len(moves) != 1 {
		t.Errorf("after an hour: %v", moves)
	}
}

// While a copy moves from n3 to n4, a refusal says where the copies are, and where they go.
func TestHandMoveRefusalDuringMove(t *testing.T) {
	w := newWorld(t, 3, 1)
	w.join("")
	w.join("")
	before := NewReports(w.reports())
	w.moveByHand(1, 3, 4)
	const where = "is on n1, n2, n3 and is moving to n1, n2, n4"
	for want, mv := range map[string]Move{
		"n3 is losing its copy of shard 1 already, which " + where: {From: 3, To: 5},
		"n5 has no copy of shard 1, which " + where:                {From: 5, To: 3},
		"n4 is to have a copy of shard 1 already, which " + where:  {From: 1, To: 4},
		"or does not answer: the shard " + where:                   {From: 4, To: 5},
	} {
		mv.Shard = 1
		_, _, err := w.m.MoveCopy(mv, before)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("refused with %v, want %s", err, want)
		}
	}
	_, _, err := w.m.MoveCopy(Move{Shard: 1, From: 3, To: 5}, NewReports(nil))
	if err == nil || !strings.HasSuffix(err.Error(), "no leader, and should be on n1, n2, n4") {
		t.Errorf("without a leader: %v", err)
	}
}
