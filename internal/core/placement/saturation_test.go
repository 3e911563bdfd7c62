package placement

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// saturable is a world whose leaders serve a limited number of writes, with clients on all nodes.
type saturable struct {
	*world
	// demand is the writes a second, evenly over all keys. tenants has those of each tenant.
	demand  float64
	tenants map[kv.ShardID]float64
	// slow are the nodes with a tenth of the capacity. Only entries have clients, if it is set.
	slow, entries []kv.NodeID
	hotKey        bool
	// change, if set, changes the answers.
	change func(answers []kv.StatusAnswer)
	// changes counts the steps, stuck is the last result of Stuck.
	changes int
	stuck   health.Saturation
}

const nodeCapacity = 100

func newSaturable(t *testing.T, nodes int, demand float64) *saturable {
	w := &saturable{world: newWorld(t, nodes, 1), demand: demand}
	w.planner.SplitBytes, w.planner.SplitLoad = 1<<30, BySaturation
	return w
}

func (w *saturable) demandOf(s *Shard) float64 {
	if s.Tenant != nil {
		return w.tenants[s.ID]
	}
	return w.demand * float64(end(s.Range)-begin(s.Range)) / (1 << 16)
}

// use returns the demand on a node, as a multiple of its capacity.
func (w *saturable) use(node kv.NodeID) (use float64) {
	for s := range w.m.DataShards {
		if cmp.Or(w.chosen, s.Nodes[0]) == node {
			use += w.demandOf(s) / nodeCapacity
		}
	}
	if slices.Contains(w.slow, node) {
		use *= 10
	}
	return use
}

func keyAt(r kv.Range, eighths int) []byte {
	at := begin(r) + (end(r)-begin(r))*eighths/8
	return []byte{byte(at >> 8), byte(at)}
}

func (w *saturable) measure() *Reports {
	answers := w.reports()
	for i := range answers {
		answers[i].Status.Calls = &kv.Calls{FastestWrite: time.Millisecond}
	}
	for i := range answers[0].Status.Shards[1:] {
		st := &answers[0].Status.Shards[1+i]
		s, use := w.m.Shard(st.ID), w.use(st.Leader)
		served := w.demandOf(s) / max(use, 1)
		st.Start, st.End, st.Bytes = s.Range.Start, s.Range.End, 1<<20
		st.Traffic = kv.Traffic{Writes: int64(served), WrittenBytes: int64(served) << 13}
		if !w.hotKey && s.Tenant == nil {
			st.Traffic.Middle = keyAt(s.Range, 4)
			for _, eighths := range []int{2, 6, 1, 3, 5, 7} {
				st.Traffic.Borders = append(st.Traffic.Borders, keyAt(s.Range, eighths))
			}
		}
		for j := range answers {
			calls := kv.ShardCalls{
				Shard: s.ID, PerSecond: served / float64(len(answers)),
				Latency: 2 * time.Millisecond, WaitsFor: kv.ResourceNetwork,
			}
			if use > 1 || slices.Contains(w.slow, answers[j].Node) {
				calls.Latency = time.Second
			}
			if w.entries == nil || slices.Contains(w.entries, answers[j].Node) {
				answers[j].Status.Calls.Shards = append(answers[j].Status.Calls.Shards, calls)
			}
		}
	}
	if w.change != nil {
		w.change(answers)
	}
	return NewReports(answers)
}

// run carries out the planner's steps for a time, and returns their number.
func (w *saturable) run(d time.Duration) int {
	before := w.changes
	for until := w.now + wire.Instant(d); w.now < until; w.now += wire.Instant(3 * time.Second) {
		r := w.measure()
		w.planner.Look(w.now, &w.m, r)
		w.stuck = w.planner.Stuck(&w.m, r)
		w.planner.Step(w.now, &w.m, r) // its change fails, and is planned again
		step, due := w.planner.Step(w.now, &w.m, r)
		if !due {
			continue
		}
		if w.planner.SplitLoad == BySaturation { // no other planner paces its moves
			w.checkPace(step.Moves)
		}
		if w.m, w.changes = step.Map, w.changes+1; step.Grown != nil {
			w.m = w.m.FinishSplit(step.Grown.Shard, 1)
		} else if step.Shrunk != nil {
			merged := w.m.FinishMerge(step.Shrunk.Shard)
			w.m = merged.CloseMerge(step.Shrunk.Shard)
		}
	}
	return w.changes - before
}

// checkPace fails if a leader is to send two copies at once while calls wait.
func (w *saturable) checkPace(moves []Move) {
	copies := map[kv.NodeID]int{}
	for _, mv := range moves {
		if leader := w.m.Shard(mv.Shard).Nodes[0]; mv.To != 0 && w.use(leader) > 1 {
			if copies[leader]++; copies[leader] > 1 {
				w.t.Errorf("node %v sends two copies in %+v", leader, moves)
			}
		}
	}
}

func (w *saturable) mustHave(shards int, obstacle health.Obstacle) {
	w.t.Helper()
	if len(w.m.Shards) != shards || w.stuck.Obstacle != obstacle {
		w.t.Errorf("%d shards and %+v, want %d and %q", len(w.m.Shards), w.stuck, shards, obstacle)
	}
}

// findings returns what the nodes make of what the planner has told them.
func (w *saturable) findings() health.Findings {
	reports := []health.Report{{Node: 1, Facts: &health.Facts{Saturated: w.stuck}}}
	return health.Find(&health.Cluster{Self: 1, Reports: reports})
}

func (w *saturable) finds(kind kv.FindingKind) bool {
	return slices.ContainsFunc(w.findings(), func(f kv.Finding) bool { return f.Kind == kind })
}

// Three nodes keep their shard. With six more it is spread, and stays so under another planner.
func TestSaturatedShardSpreads(t *testing.T) {
	suite.SkipIfQuick(t)
	w := newSaturable(t, 3, 700)
	w.run(10 * time.Minute)
	w.mustHave(1, health.NoRoom)
	before := w.finds(health.ShardSaturated)
	for range 6 {
		w.join("")
	}
	w.run(3 * time.Minute)
	w.mustHave(9, "")
	if after := w.finds(health.ShardSaturated); !before || after {
		t.Errorf("the finding with three nodes: %v, with nine: %v", before, after)
	}
	if _, leaders := w.shares(); slices.Max(leaders) != 1 {
		t.Errorf("the nodes lead %v", leaders)
	}
	w.run(10 * time.Minute)
	w.planner = Planner{Spread: true, SplitBytes: 1 << 30, SplitLoad: BySaturation}
	if changes := w.run(3 * time.Hour); changes > 0 {
		t.Errorf("%d changes under the same load", changes)
	}
	w.demand = 0
	w.run(time.Hour)
	w.mustHave(1, "")
}

// Little gets through while nodes are overloaded, and the system shard may change leaders then.
func TestLowThroughputAfterASplitMergesNothing(t *testing.T) {
	for name, dip := range map[string]func(*saturable){
		"a short one under a new planner": func(w *saturable) {
			w.planner = Planner{Spread: true, SplitBytes: 1 << 30, SplitLoad: BySaturation}
			w.demand = 0
			w.run(5 * time.Minute)
		},
		"a long one while calls wait": func(w *saturable) {
			w.change = func(answers []kv.StatusAnswer) {
				for i := range answers[0].Status.Shards[1:] {
					answers[0].Status.Shards[1+i].Traffic = kv.Traffic{Writes: 1}
				}
			}
			w.run(time.Hour)
		},
	} {
		w := newSaturable(t, 6, 100_000)
		w.run(10 * time.Minute)
		shards := len(w.m.Shards)
		if dip(w); shards < 5 || len(w.m.Shards) < shards {
			t.Errorf("%s: %d shards have become %d", name, shards, len(w.m.Shards))
		}
	}
}

// A load that no number of shards can serve makes few of them, and is reported.
func TestSplitsEndWhenNoNodeHasRoom(t *testing.T) {
	suite.SkipIfQuick(t)
	for _, nodes := range suite.Size([]int{4, 9}, []int{4, 5, 6, 7, 8, 9, 10, 13, 17}) {
		w := newSaturable(t, nodes, 100_000)
		w.run(time.Hour)
		if changes := w.run(time.Hour); changes > 0 || len(w.m.Shards) < nodes-1 ||
			len(w.m.Shards) > 2*nodes || w.stuck.Obstacle != health.NoRoom {
			t.Errorf("%d nodes: %d shards, %d late changes, %+v", nodes, len(w.m.Shards), changes,
				w.stuck)
		}
	}
}

func TestNoSplitThatWouldNotHelp(t *testing.T) {
	suite.SkipIfQuick(t)
	for name, c := range map[string]struct {
		change     func(w *saturable)
		obstacle   health.Obstacle
		changesMax int
	}{
		"a light load":    {func(w *saturable) { w.demand = 90 }, "", 0},
		"a hot key":       {func(w *saturable) { w.hotKey = true }, health.NoMiddle, 1},
		"a given load":    {func(w *saturable) { w.planner.SplitLoad = 1000 }, health.SplitsOff, 0},
		"never by load":   {func(w *saturable) { w.planner.SplitLoad = 0 }, health.SplitsOff, 0},
		"a slow leader":   {func(w *saturable) { w.demand, w.slow = 90, []kv.NodeID{1} }, "", 1},
		"a slow follower": {func(w *saturable) { w.demand, w.slow = 90, []kv.NodeID{2} }, "", 0},
		"all clients on a slow node": {func(w *saturable) {
			w.demand, w.slow, w.entries = 90, []kv.NodeID{5}, []kv.NodeID{5}
		}, "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSaturable(t, 5, 300)
			c.change(w)
			if changes := w.run(3 * time.Hour); changes > c.changesMax {
				t.Errorf("%d changes", changes)
			}
			w.mustHave(1, c.obstacle)
			if c.obstacle != health.SplitsOff {
				return
			}
			w.planner.SplitLoad = BySaturation // the default, as the remedy says
			if w.run(10 * time.Minute); w.finds(health.ShardSaturated) {
				t.Errorf("with the default, %+v stays", w.stuck)
			}
		})
	}
}

// The slow leader's link starves first one follower, then the other. Neither takes over.
func TestSlowLeaderHandsOverToTheFollowerThatKeepsUp(t *testing.T) {
	w := newSaturable(t, 5, 90)
	w.slow, w.chosen = []kv.NodeID{1}, 1
	for _, nodes := range [][2]kv.NodeID{{2, 3}, {3, 2}} {
		w.change = func(answers []kv.StatusAnswer) {
			for i, rep := range answers[0].Status.Shards[1].Replicas {
				if rep.Node == nodes[0] {
					answers[0].Status.Shards[1].Replicas[i].Lag = 1000
				}
			}
		}
		if w.run(time.Minute); len(w.m.Shards) != 1 || w.m.Shards[0].Nodes[0] != nodes[1] {
			t.Fatalf("node %v lags, and the shards are %+v", nodes[0], w.m.Shards)
		}
	}
}

// The leader's link leaves node 3 behind for as long as it is saturated. That node does not know
// the new shards, and so is silent in them.
func TestShardWithAStarvedReplicaSpreads(t *testing.T) {
	w, lags := newSaturable(t, 9, 700), true
	w.change = func(answers []kv.StatusAnswer) {
		first := &w.m.Shards[0]
		if lags = lags && slices.Contains(first.Nodes, 3) && w.use(first.Nodes[0]) > 1; !lags {
			return
		}
		answers[2].Status.Findings = []kv.Finding{
			{Kind: health.ReplicaLags, Node: 3, Shard: &first.ID, Severity: kv.SeverityFailed},
		}
		for _, st := range answers[0].Status.Shards[1:] {
			if st.Leader == 3 {
				t.Fatalf("the starved node leads shard %v", st.ID)
			}
			for i := range st.Replicas {
				st.Replicas[i].Silent = st.Replicas[i].Node == 3 && st.ID != first.ID
			}
		}
	}
	w.run(5 * time.Minute)
	w.mustHave(9, "")
	if _, leaders := w.shares(); slices.Max(leaders) != 1 {
		t.Errorf("the nodes lead %v", leaders)
	}
}

// Under this load the disks of the first three nodes are slow.
func TestShardThatSaturatesItsDisksSpreads(t *testing.T) {
	w := newSaturable(t, 6, 300)
	w.chosen = 2 // the first node was the first to be slow
	w.change = func(answers []kv.StatusAnswer) {
		for i := range answers[:3] {
			a := &answers[i]
			a.Status.Storage.Slow, a.Status.Findings = true, []kv.Finding{
				{Kind: health.DiskSlow, Node: a.Node, Severity: kv.SeverityDegraded},
			}
		}
	}
	if w.run(time.Minute); len(w.m.Shards) == 1 {
		t.Error("the shard waits for another leader")
	}
	w.chosen = 0
	w.run(10 * time.Minute)
	if copies, _ := w.shares(); slices.Max(copies)-slices.Min(copies) > 1 || len(w.m.Shards) < 6 {
		t.Errorf("the nodes have %v replicas", copies)
	}
}

// The others' calls take a little long, but only those of the slow node queue up.
func TestSlowNodesCallsDoNotSaturateTheNextLeader(t *testing.T) {
	w := newSaturable(t, 5, 90)
	w.slow = []kv.NodeID{1}
	w.change = func(answers []kv.StatusAnswer) {
		for _, a := range answers {
			calls := &a.Status.Calls.Shards[0]
			calls.Latency = max(calls.Latency, 10*time.Millisecond)
		}
	}
	w.run(30 * time.Minute)
	w.mustHave(1, "")
}

func TestBurstSplitsNothing(t *testing.T) {
	w := newSaturable(t, 5, 0)
	for range 20 {
		w.demand = 1000
		w.run(20 * time.Second)
		w.demand = 10
		w.run(20 * time.Second)
	}
	if w.changes > 0 {
		t.Errorf("%d changes", w.changes)
	}
}

// hostTenants moves all demand to tenants, in equal parts.
func (w *saturable) hostTenants(count int, demand float64) {
	w.demand, w.tenants = 0, map[kv.ShardID]float64{}
	for id := kv.FirstTenant; len(w.tenants) < count; id++ {
		if w.tenants[id] = demand / float64(count); w.m.Shard(id) == nil {
			entry := Shard{ID: id, Epoch: 1, Nodes: []kv.NodeID{1, 2, 3}, Tenant: &Tenant{}}
			w.m.Tenants, w.m.System.LastTenant = append(w.m.Tenants, entry), id
		}
	}
}

// copyEverywhere gives each member all keys.
func copyEverywhere(w *saturable) {
	w.m.System.Replicas = Everywhere
	w.change = func(answers []kv.StatusAnswer) {
		for i := range answers {
			answers[i].Status.Everywhere = true
		}
	}
}

func TestRemediesEndSaturation(t *testing.T) {
	suite.SkipUnlessLong(t)
	type step = func(*saturable)
	tenant := func(w *saturable) { w.hostTenants(1, 0); w.run(time.Minute); w.hostTenants(1, 150) }
	hotKey := func(w *saturable) { w.hotKey = true }
	// To this world, nodes that are twice as fast are the same as half the rates.
	halveUse := func(w *saturable) { w.demand, w.tenants[kv.FirstTenant] = w.demand/2, 75 }
	for _, c := range []struct {
		says           string
		nodes          int
		strike, remedy step
	}{
		{"Add nodes, or use faster ones", 3, func(*saturable) {}, halveUse},
		{"not help. Use faster ones", 3, copyEverywhere, halveUse},
		{"set replicas on all members, and only then add", 3, copyEverywhere, func(w *saturable) {
			w.change = func(answers []kv.StatusAnswer) {
				for i := range answers {
					answers[i].Status.Replicas = 3
				}
			}
			w.run(time.Minute) // a member that joined before would keep all its replicas
			w.join("")
			w.join("")
		}},
		{"miruvor top, or use faster nodes", 5, hotKey, halveUse},
		{"Limit its rates", 5, tenant, halveUse},
		{"divide it into several", 5, tenant, func(w *saturable) { w.hostTenants(2, 150) }},
		{"Split it with miruvor shard split", 5, func(w *saturable) {
			w.planner.SplitLoad = 0
		}, func(w *saturable) {
			planned, err := w.m.PlanSplit(keyAt(kv.Range{}, 4))
			if err != nil {
				w.t.Fatal(err)
			}
			w.m = planned.FinishSplit(1, 1)
		}},
		{"no alarm is raised", 5, func(w *saturable) {
			w.change = func(answers []kv.StatusAnswer) {
				answers[0].Status.Alarms = []kv.Alarm{{Node: 1, Kind: kv.AlarmCorrupt}}
			}
		}, func(w *saturable) { w.change = nil }},
		{"once its nodes work", 5, func(w *saturable) {
			w.down[3] = true
		}, func(w *saturable) { w.down[3] = false }},
		{"have disk space", 5, func(w *saturable) {
			w.full[3] = true
		}, func(w *saturable) { w.full[3] = false }},
		{"no node is leaving", 6, func(w *saturable) {
			w.m.Node(6).State = NodeLeaving
		}, func(w *saturable) { w.m.Node(6).State = NodeGone }},
	} {
		t.Run(c.says, func(t *testing.T) {
			w := newSaturable(t, c.nodes, 150)
			w.tenants = map[kv.ShardID]float64{}
			c.strike(w)
			w.run(20 * time.Minute)
			found := w.findings()
			if len(found) != 1 || !strings.Contains(found[0].Remedy, c.says) {
				t.Fatalf("the findings are %v", found)
			}
			c.remedy(w)
			w.run(20 * time.Minute)
			isOverloaded := func(n Node) bool { return w.use(n.ID) > 1 }
			if w.finds(health.ShardSaturated) || slices.ContainsFunc(w.m.Nodes, isOverloaded) {
				t.Errorf("the shards are %+v, and the findings %v", w.m.Shards, w.findings())
			}
		})
	}
}

// Two of ten tenants are busy, with few requests, and have the same leader.
func TestSaturatedTenantsGetTheirOwnLeaders(t *testing.T) {
	w := newSaturable(t, 5, 0)
	w.tenants = map[kv.ShardID]float64{}
	for i := range kv.ShardID(10) {
		w.m.Tenants = append(w.m.Tenants, Shard{
			ID: kv.FirstTenant + i, Epoch: 1, Nodes: []kv.NodeID{1, 2, 3}, Tenant: &Tenant{},
		})
	}
	w.m.System.LastTenant = w.m.Tenants[9].ID
	w.run(time.Hour)
	for _, s := range w.m.Tenants {
		if s.Nodes[0] == w.m.Tenants[0].Nodes[0] && len(w.tenants) < 2 {
			w.tenants[s.ID] = 80
		}
	}
	w.run(5 * time.Minute)
	for _, n := range w.m.Nodes {
		if len(w.tenants) != 2 || w.use(n.ID) > 1 {
			t.Errorf("of %v, node %v has %.1f times its capacity", w.tenants, n.ID, w.use(n.ID))
		}
	}
	w.tenants[kv.FirstTenant] = 300
	w.run(time.Hour)
	w.mustHave(1, health.IsTenant)
}

func TestFurtherSplitsAreAtTheBorders(t *testing.T) {
	w := newSaturable(t, 4, 300)
	w.run(2 * time.Minute)
	for i, s := range w.m.Shards[1:] {
		if len(w.m.Shards) != 4 || !bytes.Equal(s.Range.Start, keyAt(kv.Range{}, 2*i+2)) {
			t.Errorf("shard %d of %d begins at %x", i+1, len(w.m.Shards), s.Range.Start)
		}
	}
}

// Calls wait as in a saturated shard, but only because the hosts starve the nodes or share a disk.
func TestStarvedHostsAreNoSaturation(t *testing.T) {
	late := map[kv.NodeID]time.Duration{2: 100 * time.Millisecond}
	for name, c := range map[string]struct {
		delays          health.Delays
		ownLoad, splits bool
	}{
		"a starved follower": {delays: health.Delays{Late: late}},
		"a shared disk":      {delays: health.Delays{Sync: 400 * time.Millisecond}},
		"late by its load":   {delays: health.Delays{Late: late}, ownLoad: true, splits: true},
	} {
		w := newSaturable(t, 4, 2*nodeCapacity)
		w.planner.Delays = c.delays
		w.change = func(answers []kv.StatusAnswer) {
			answers[1].Status.Calls.ShortOfCPU = c.ownLoad
		}
		if steps := w.run(10 * time.Minute); (steps > 0) != c.splits {
			t.Errorf("%s: %d steps, to %d shards", name, steps, len(w.m.Shards))
		}
	}
}
