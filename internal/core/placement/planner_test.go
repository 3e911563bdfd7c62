package placement

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// world is a cluster that follows the map at once.
type world struct {
	t       testing.TB
	m       Map
	planner Planner
	now     wire.Instant
	down    map[kv.NodeID]bool
	zones   map[kv.NodeID]string
	full    map[kv.NodeID]bool
	bytes   map[kv.ShardID]int64
	traffic map[kv.ShardID]kv.Traffic
	// disks are the disks of the nodes, which may share one. Other nodes have plenty of room.
	disks map[kv.NodeID]*disk
	// chosen leads all shards, by an operator's choice. If it is 0, the map's first node leads.
	chosen kv.NodeID
	// far are the nodes that avoid leading.
	far []kv.NodeID
	// copies counts the moved copies, planning is the planner's total time.
	copies   int
	planning time.Duration
}

func newWorld(t testing.TB, nodes, shards int) *world {
	w := &world{
		t: t, down: map[kv.NodeID]bool{}, zones: map[kv.NodeID]string{}, full: map[kv.NodeID]bool{},
		planner: Planner{ReplaceAfter: 30 * time.Minute, Spread: true},
	}
	layout := Layout{Shards: shards, Replicas: 3}
	for id := range kv.NodeID(nodes) {
		layout.Nodes = append(layout.Nodes, id+1)
	}
	m, err := layout.Build()
	if err != nil {
		t.Fatal(err)
	}
	w.m = m
	w.m.System.Replicas = 3
	for _, id := range layout.Nodes {
		w.m.Nodes = append(w.m.Nodes, Node{ID: id, Name: id.String(), Peer: id.String()})
	}
	return w
}

func (w *world) join(zone string) kv.NodeID {
	name := fmt.Sprintf("n%d", len(w.m.Nodes)+1)
	next, err := w.m.Join(name, name, w.told())
	if err != nil {
		w.t.Fatal(err)
	}
	w.m = next
	id := kv.NodeID(len(w.m.Nodes))
	w.zones[id] = zone
	return id
}

// reports returns the nodes' status: all replicas are where the map wants them. The
// first node reports all shards as their leaders would.
func (w *world) reports() []kv.StatusAnswer {
	var shards []*Shard
	w.m.all(func(s *Shard) { shards = append(shards, s) })
	slices.SortFunc(shards, func(a, b *Shard) int { return cmp.Compare(a.ID, b.ID) })
	answers := make([]kv.StatusAnswer, 0, len(w.m.Nodes))
	for _, n := range w.m.Nodes {
		a := kv.StatusAnswer{Node: n.ID, Status: kv.Status{Node: n.ID}}
		a.Status.Shards = make([]kv.ShardStatus, 0, len(w.m.ShardsOn(n.ID)))
		a.Status.Zone, a.Status.AvoidsLeading = w.zones[n.ID], slices.Contains(w.far, n.ID)
		a.Status.Storage = kv.StorageStatus{FreeBytes: 10 << 40, ReserveBytes: 1 << 28}
		if d := w.disks[n.ID]; d != nil {
			a.Status.Storage = w.storageOf(n.ID, d)
		}
		if w.full[n.ID] {
			a.Status.Storage.FreeBytes = a.Status.Storage.ReserveBytes
		}
		if w.down[n.ID] {
			a = kv.StatusAnswer{Node: n.ID, Err: errors.New("down")}
		}
		answers = append(answers, a)
	}
	answers[0].Status.Shards = make([]kv.ShardStatus, 0, len(shards))
	for _, s := range shards {
		st := kv.ShardStatus{ID: s.ID, Term: 1, Bytes: w.bytes[s.ID], Traffic: w.traffic[s.ID]}
		st.Leader = cmp.Or(w.chosen, s.Nodes[0])
		for _, id := range s.Nodes {
			st.Replicas = append(st.Replicas, kv.ReplicaStatus{Node: id, Silent: w.down[id]})
		}
		answers[0].Status.Shards = append(answers[0].Status.Shards, st)
		for _, id := range s.Nodes {
			replica := kv.ShardStatus{ID: s.ID}
			if w.disks[id] != nil {
				replica.Bytes = st.Bytes
			}
			if own := &answers[id-1].Status; id != 1 {
				own.Shards = append(own.Shards, replica)
			}
		}
	}
	return answers
}

func (w *world) told() *Reports { return NewReports(w.reports()) }

// step lets time pass, and applies the planner's moves.
func (w *world) step(pause time.Duration) []Move {
	w.now += wire.Instant(pause)
	answers := w.reports()
	begin := time.Now()
	r := NewReports(answers)
	w.planner.Look(w.now, &w.m, r)
	next, moves := w.planner.Next(w.now, &w.m, r)
	w.planning += time.Since(begin)
	for _, mv := range moves {
		if mv.To != 0 {
			w.copies++
		}
	}
	if len(moves) > 0 {
		if err := next.Validate(); err != nil {
			w.t.Fatal(err)
		}
		w.m = next
	}
	return moves
}

// rest does steps until the planner has no more moves.
func (w *world) rest(stepsMax int) (steps int) {
	for len(w.step(time.Second)) > 0 {
		if steps++; steps > stepsMax {
			w.t.Fatalf("no rest after %d steps", steps)
		}
	}
	return steps
}

// shares counts the copies and the leaders of each node, without the system shard.
func (w *world) shares() (copies, leaders []int) {
	copies, leaders = make([]int, len(w.m.Nodes)), make([]int, len(w.m.Nodes))
	for s := range w.m.DataShards {
		for _, id := range s.Nodes {
			copies[id-1]++
		}
		leaders[s.Nodes[0]-1]++
	}
	return copies, leaders
}

// A fourth and a fifth node get their share. A single shard stays where it is.
func TestNewNodesGetTheirShare(t *testing.T) {
	for shards, want := range map[int]string{
		1: "[1 1 1 0 0] [1 0 0 0 0]",
		5: "[3 3 3 3 3] [1 1 1 1 1]",
		8: "[5 5 5 5 4] [2 2 2 1 1]",
	} {
		w := newWorld(t, 3, shards)
		w.join("")
		w.join("")
		w.rest(20)
		if got := fmt.Sprint(w.shares()); got != want {
			t.Errorf("%d shards: %v, want %s", shards, got, want)
		}
	}
}

// A node is replaced after it was unreachable for the whole time, and not before.
func TestLostNodeIsReplaced(t *testing.T) {
	w := newWorld(t, 3, 2)
	w.planner.Spread = false
	w.join("")
	w.step(time.Minute)
	w.down[2] = true
	for range 30 {
		if moves := w.step(time.Minute); len(moves) > 0 {
			t.Fatalf("too early: %v", moves)
		}
	}
	losses := w.planner.Losses(w.now, &w.m, NewReports(w.reports()))
	if left, ok := losses[2]; !ok || left != time.Minute || len(losses) != 1 {
		t.Errorf("those are lost: %v", losses)
	}
	steps := 0
	for ; slices.Contains(w.m.System.Nodes, 2) || len(placedOn(&w.m, 2)) > 0; steps++ {
		if steps > 5 {
			t.Fatalf("not replaced: %v", placed(&w.m))
		}
		w.step(time.Minute)
	}
	if got := placed(&w.m); got != "[n1 n4 n3] [n1 n4 n3] [n4 n3 n1]" {
		t.Errorf("replaced: %s", got)
	}
	if steps != 3 {
		t.Errorf("%d copies at a time, want one", 3/steps)
	}
}

// The planner must stay where it is until all copies are replaced.
func TestReplacementKeepsTheSystemLeader(t *testing.T) {
	w := newWorld(t, 3, 2)
	w.planner.Spread = false
	w.join("")
	w.m.System.Nodes = []kv.NodeID{2, 1, 3}
	w.down[2], w.chosen = true, 3
	for range 40 {
		w.step(time.Minute)
	}
	if nodes := w.m.System.Nodes; !slices.Equal(nodes, []kv.NodeID{3, 1, 4}) {
		t.Errorf("n3 leads, and the system shard is placed on %v", nodes)
	}
}

// A shard without a majority gets no new copy, so none is promised.
func TestNoLossWithoutMajority(t *testing.T) {
	w := newWorld(t, 3, 1)
	w.m.Shards[0].Nodes = []kv.NodeID{3, w.join(""), w.join("")}
	for _, down := range []kv.NodeID{4, 5} {
		w.down[down] = true
		answers := w.reports()
		answers[0].Status.Shards[1].Replicas = nil // no leader
		r := NewReports(answers)
		w.planner.Look(w.now, &w.m, r)
		if losses := w.planner.Losses(w.now, &w.m, r); (len(losses) == 1) != (down == 4) ||
			len(losses) > 1 {
			t.Errorf("with %v down: %v", w.down, losses)
		}
	}

	// The map has n1 in the place of n5, which still votes.
	w.m.Shards[0].Nodes = []kv.NodeID{3, 4, 1}
	answers := w.reports()
	s := &answers[0].Status.Shards[1]
	s.Leader, s.Replicas, s.Nodes = 0, nil, []kv.NodeID{3, 4, 1, 5}
	if _, ok := w.planner.Losses(w.now, &w.m, NewReports(answers))[4]; ok {
		t.Error("n4 is to be replaced during a move")
	}
}

// newRecoveredWorld returns five nodes, of which n2 and n3 are down, and a step of the planner.
// The first shard of keys was recovered: it has one copy, and the map still has it on these nodes.
func newRecoveredWorld(t *testing.T) (w *world, step func() []Move) {
	w = newWorld(t, 3, 2)
	w.planner.Spread = false
	w.join("")
	w.join("")
	w.down[2], w.down[3] = true, true
	return w, func() (moves []Move) {
		answers := w.reports()
		recovered := &answers[0].Status.Shards[1]
		recovered.Replicas = slices.DeleteFunc(recovered.Replicas, func(r kv.ReplicaStatus) bool {
			return w.down[r.Node]
		})
		r := NewReports(answers)
		w.planner.Look(w.now, &w.m, r)
		w.m, moves = w.planner.Next(w.now, &w.m, r)
		return moves
	}
}

func TestMissingCopiesWaitIfNodesAreNeverReplaced(t *testing.T) {
	w, step := newRecoveredWorld(t)
	w.planner.ReplaceAfter = 0
	if moves := step(); len(moves) > 0 {
		t.Errorf("it moves %+v", moves)
	}
}

func TestMissingCopiesDoNotWaitForLostNodes(t *testing.T) {
	w, step := newRecoveredWorld(t)
	for _, want := range []string{"[n1 n4 n3]", "[n1 n4 n5]"} {
		if moves := step(); len(moves) != 1 || !moves[0].Lost {
			t.Errorf("want one move from a lost node: %+v", moves)
		}
		if got := placed(&w.m); got != "[n1 n2 n3] "+want+" [n2 n3 n1]" {
			t.Fatalf("got %s, want only the second to change, to %s", got, want)
		}
	}
}

// placedOn returns the data shards on a node.
func placedOn(m *Map, id kv.NodeID) (shards []kv.ShardID) {
	for _, s := range m.Shards {
		if slices.Contains(s.Nodes, id) {
			shards = append(shards, s.ID)
		}
	}
	return shards
}

// No node is replaced while it is uncertain which nodes are lost, or if no other can
// take the copies.
func TestUncertainLossIsLeftAlone(t *testing.T) {
	for name, spoil := range map[string]func(w *world, minute int){
		"most nodes are not reached": func(w *world, _ int) { w.down[3], w.down[4] = true, true },
		"it comes back":              func(w *world, minute int) { w.down[2] = minute%20 != 0 },
		"another node leads": func(w *world, minute int) {
			if minute%20 == 0 {
				w.planner = Planner{ReplaceAfter: 30 * time.Minute}
			}
		},
		"the leader was stopped": func(w *world, minute int) {
			if minute%20 == 0 {
				w.now += wire.Instant(16 * time.Minute)
			}
		},
		"the other disk is full": func(w *world, _ int) { w.full[4] = true },
		"the other is down":      func(w *world, _ int) { w.down[4] = true },
	} {
		w := newWorld(t, 3, 2)
		w.join("")
		w.planner.Spread = false
		w.down[2] = true
		for minute := range 100 {
			spoil(w, minute)
			if moves := w.step(time.Minute); len(moves) > 0 {
				t.Errorf("%s: %v", name, moves)
				break
			}
		}
	}
}

// Each zone gets a copy, if there are enough copies. That holds for the system shard too.
func TestCopiesAreInDifferentZones(t *testing.T) {
	w := newWorld(t, 3, 6)
	w.zones[1], w.zones[2], w.zones[3] = "a", "a", "a"
	for _, zone := range []string{"b", "b", "c", "c"} {
		w.join(zone)
	}
	w.rest(60)
	for _, s := range w.m.ByID() {
		seen := map[string]bool{}
		for _, id := range s.Nodes {
			seen[w.zones[id]] = true
		}
		if len(seen) != 3 {
			t.Errorf("%v is on %v, of zones %v", s.ID, s.Nodes, seen)
		}
	}
}

// The only node of a zone has all shards. That does not keep the others from equal shares. Each
// letter is the zone of a node.
func TestUnequalZonesAreBalanced(t *testing.T) {
	for zones, want := range map[string]string{
		"abcccc":    "[60 60 15 15 15 15]",
		"abcabcccc": "[30 30 12 30 30 12 12 12 12]",
	} {
		w := newWorld(t, 3, 60)
		w.zones[1], w.zones[2], w.zones[3] = "a", "b", "c"
		for _, zone := range zones[3:] {
			w.join(string(zone))
		}
		w.rest(200)
		if copies, _ := w.shares(); fmt.Sprint(copies) != want {
			t.Errorf("%s: %v after %d moves", zones, copies, w.copies)
		}
	}
}

// A cluster gets a tenth more nodes. Each of them gets its share, and no copy moves twice.
func TestManyNodesComeToRest(t *testing.T) {
	suite.SkipIfQuick(t)
	w := newWorld(t, 3, 1)
	w.grow(90, 2000)
	if copies, leaders := w.shares(); slices.Max(copies)-slices.Min(copies) > 1 ||
		slices.Max(leaders)-slices.Min(leaders) > 2 {
		t.Errorf("the shares are %v, %v", copies, leaders)
	}
	if most := 3 * 2000 / 10; w.copies > most {
		t.Errorf("%d copies were moved, %d are enough", w.copies, most)
	}
}

// A zone is lost, a third of all nodes. The others get its copies, as evenly as before.
func TestLostZoneComesToRest(t *testing.T) {
	suite.SkipIfQuick(t)
	w := newWorld(t, 3, 1)
	w.m = largeMap(90, 900)
	for _, n := range w.m.Nodes {
		w.zones[n.ID] = []string{"a", "b", "c"}[n.ID%3]
	}
	w.rest(100)
	w.copies = 0
	for id, zone := range w.zones {
		w.down[id] = zone == "c"
	}
	for range 31 {
		w.step(time.Minute)
	}
	steps := w.rest(200)
	for _, s := range w.m.Shards {
		if slices.ContainsFunc(s.Nodes, func(id kv.NodeID) bool { return w.down[id] }) {
			t.Fatalf("%v is still on %v", s.ID, s.Nodes)
		}
	}
	copies, _ := w.shares()
	copies = slices.DeleteFunc(copies, func(n int) bool { return n == 0 })
	if len(copies) != 60 || slices.Max(copies)-slices.Min(copies) > 2 {
		t.Errorf("the shares are %v", copies)
	}
	t.Logf("%d copies were moved in %d steps", w.copies, steps)
}

// A drained node gets no copies, by the planner or by hand, and may be switched off. Later
// it gets its share again.
func TestDrainedNode(t *testing.T) {
	w := newWorld(t, 4, 6)
	next, err := w.m.Drain(2, w.told())
	if err != nil {
		t.Fatal(err)
	}
	w.m = next
	w.rest(20)
	if w.m.HasReplica(2) || w.m.Node(2).State != NodeDrained {
		t.Errorf("n2 is drained, and the copies are on %v", placed(&w.m))
	}
	move := Move{Shard: 1, From: 1, To: 2}
	if _, _, err := w.m.MoveCopy(move, NewReports(w.reports())); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("a copy is moved to a drained node: %v", err)
	}
	w.down[2] = true
	if !NewReports(w.reports()).isAtRest(&w.m) {
		t.Error("without the drained node, no shard would be split")
	}
	w.down[2] = false
	if w.m, err = w.m.Refill(2); err != nil {
		t.Fatal(err)
	}
	w.rest(20)
	if !w.m.HasReplica(2) {
		t.Errorf("n2 gets no copies again: %v", placed(&w.m))
	}
}

// BenchmarkLargeMap measures what a cluster of 1,000 nodes with 100,000 shards would cost:
// to find a key's shard, to encode the map, and to plan.
func BenchmarkLargeMap(b *testing.B) {
	w := newWorld(b, 3, 1)
	w.m = largeMap(1000, 100_000)
	b.Run("locate", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			w.m.Locate(fmt.Appendf(nil, "%08d", i%100_000))
		}
	})
	b.Run("encode", func(b *testing.B) {
		for b.Loop() {
			b.SetBytes(int64(len(w.m.Encode())))
		}
	})
	b.Run("plan", func(b *testing.B) {
		w.planning = 0
		steps := 0
		for ; b.Loop(); steps++ {
			w.step(time.Second)
		}
		b.ReportMetric(float64(w.planning.Milliseconds())/float64(steps), "ms/step")
	})
}

// BenchmarkPlanner measures the planner in a cluster of 1,000 nodes, a tenth of them
// new:
//
//	go test ./internal/core/placement -run '^$' -bench Planner -benchtime 1x -benchmem
func BenchmarkPlanner(b *testing.B) {
	for b.Loop() {
		w := newWorld(b, 3, 1)
		steps := w.grow(900, 100_000)
		copies, leaders := w.shares()
		b.ReportMetric(float64(steps), "steps")
		b.ReportMetric(float64(w.planning.Milliseconds())/float64(steps), "ms/step")
		b.ReportMetric(float64(w.copies), "moves")
		b.ReportMetric(float64(slices.Max(copies)-slices.Min(copies)), "uneven-copies")
		b.ReportMetric(float64(slices.Max(leaders)-slices.Min(leaders)), "uneven-leaders")
	}
}

// grow gives a new cluster a tenth more nodes, and waits until no moves are left.
func (w *world) grow(nodes, shards int) (steps int) {
	w.m = largeMap(nodes, shards)
	for range nodes / 9 {
		w.join("")
	}
	return w.rest(10_000)
}

// largeMap has more shards than a cluster can begin with.
func largeMap(nodes, shards int) Map {
	m := Map{System: Shard{Epoch: 1, Nodes: []kv.NodeID{1, 2, 3}, Replicas: 3}}
	for id := range kv.NodeID(nodes) {
		name := (id + 1).String()
		m.Nodes = append(m.Nodes, Node{ID: id + 1, Name: name, Peer: name})
	}
	var start []byte
	for i := range shards {
		s := Shard{ID: kv.ShardID(i + 1), Range: kv.Range{Start: start}}
		if i < shards-1 {
			s.Range.End = fmt.Appendf(nil, "%08d", i)
		}
		for j := range 3 {
			s.Nodes = append(s.Nodes, kv.NodeID((i+j)%nodes+1))
		}
		m.Shards, start = append(m.Shards, s), s.Range.End
	}
	return m
}

func TestAreMoving(t *testing.T) {
	type replicas = []kv.ReplicaStatus
	for name, test := range map[string]struct {
		replicas     replicas
		down, moving bool
	}{
		"at rest":          {replicas{{Node: 1}, {Node: 2}, {Node: 3}}, false, false},
		"no leader":        {nil, false, false},
		"not begun":        {replicas{{Node: 1}, {Node: 2}}, false, true},
		"a learner":        {replicas{{Node: 1}, {Node: 2}, {Node: 3, Learner: true}}, false, true},
		"the old one left": {replicas{{Node: 1}, {Node: 2}, {Node: 3}, {Node: 4}}, false, true},
		"to a node that is down": {
			replicas{{Node: 1}, {Node: 2}, {Node: 3, Learner: true}, {Node: 4}}, true, false,
		},
	} {
		w := newWorld(t, 3, 1)
		w.down[3] = test.down
		answers := w.reports()
		answers[0].Status.Shards[1].Replicas = test.replicas
		if got := NewReports(answers).AreMoving(&w.m); got != test.moving {
			t.Errorf("%s: moving is %v", name, got)
		}
	}
}
