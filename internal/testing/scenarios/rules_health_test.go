package scenarios

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/sim"
)

// grayFault is a fault of one node, and the finding that has to name it.
type grayFault struct {
	name string
	kind kv.FindingKind
	// within is the time that this may take, in seconds.
	within int
	// strike is called in each second of the fault.
	strike func(h *node, second int)
}

var grayFaults = []grayFault{
	{"none", "", 30, func(*node, int) {}},
	{"one slow sync", "", 30, func(h *node, s int) { h.StallDisk(s < 3) }},
	{"hung disk", health.DiskHung, 10, func(h *node, _ int) { h.StallDisk(true) }},
	{"slow disk", health.DiskSlow, 30, func(h *node, _ int) { h.SlowDisk(300 * time.Millisecond) }},
	{"stalling disk", health.DiskSlow, 30, func(h *node, s int) { h.StallDisk(s%5 < 3) }},
	{"clock ahead", health.ClockWrong, 10, func(h *node, _ int) { h.SetWallClock(time.Hour) }},
	{"slow clock", health.ClockWrong, 30, func(h *node, s int) {
		h.SetWallClock(-time.Duration(s) * time.Second / 10)
	}},
	{"frozen", health.NodeSilent, 10, func(h *node, _ int) { h.Pause() }},
	{"freezing", health.NodeStarved, 30, func(h *node, s int) {
		if h.Pause(); s%5 >= 2 {
			h.Resume()
		}
	}},
	{"restarting", health.NodeRestarting, 30, func(h *node, s int) {
		if s%6 == 0 {
			h.Kill()
			h.Start()
		}
	}},
	{"crashing now and then", health.NodeRestarting, 4 * 45, func(h *node, s int) {
		if s%45 == 0 {
			h.Kill()
			h.Start()
		}
	}},
	{"cut off", health.NodeDown, 10, func(h *node, _ int) { h.st.isolate(h) }},
	{"sends no long packets", health.LinkMTU, 30, func(h *node, _ int) {
		h.st.loseLongPackets(func(m *sim.Message) bool { return m.From == h.ID })
	}},
	{"gets no long packets", health.LinkMTU, 30, func(h *node, _ int) {
		h.st.loseLongPackets(func(m *sim.Message) bool { return m.To == h.ID })
	}},
	{"one way", health.NodeSilent, 10, func(h *node, _ int) {
		h.st.Drop = func(m *sim.Message) bool { return m.From == h.ID }
	}},
	{"flapping", health.LinkUnstable, 30, func(h *node, s int) {
		if h.st.Connect(); s%6 < 2 {
			h.st.isolate(h)
		}
	}},
	{"one cut link", health.LinkBroken, 30, func(h *node, _ int) {
		h.st.isolate(h, h.st.others(h)[0])
	}},
	{"delayed", health.LinkSlow, 30, func(h *node, s int) {
		if usual := h.st.Delay; s == 0 {
			h.st.Delay = func(from, to kv.NodeID) time.Duration {
				if from == h.ID && to != h.ID {
					return 3*usual(from, to) + 200*time.Millisecond
				}
				return usual(from, to)
			}
		}
	}},
	{"full disk", health.DiskFull, 10, func(h *node, _ int) { h.SetRoom(health.RoomReserve) }},
}

// loseLongPackets acts as TCP does: a lost packet holds up all later ones, until the transport
// gives up the connection.
func (st *cluster) loseLongPackets(on func(*sim.Message) bool) {
	if st.Drop != nil {
		return
	}
	stalledUntil := map[[2]kv.NodeID]time.Duration{}
	st.Drop = func(m *sim.Message) bool {
		link := [2]kv.NodeID{m.From, m.To}
		if st.Now() >= stalledUntil[link] && m.From != m.To && on(m) &&
			len(wire.AppendMessage(nil, &m.Message)) > 1400 {
			stalledUntil[link] = st.Now() + 2500*time.Millisecond
		}
		return st.Now() < stalledUntil[link]
	}
}

func longPut() worker.Request { return puts("a", strings.Repeat("x", 2000)) }

// The findings name each fault and no other node, and the cluster survives the failures that it
// claims to, and the stops that it allows.
// The seed chooses the size of the cluster, its distances, the load and the victims.
func TestFindingsAreTrue(t *testing.T) {
	for i, fault := range grayFaults {
		for seed := range suite.Size(1, 6) {
			t.Run(fmt.Sprint(fault.name, "/", seed), func(t *testing.T) {
				rng := rand.New(rand.NewPCG(uint64(seed), uint64(i)))
				nodes := 3 + 2*rng.IntN(2)
				prove(t, setting{nodes: nodes, replicas: nodes, health: true}, func(st *cluster) {
					sick := st.nodes[seed%2*rng.IntN(nodes)] // often the leader
					st.suffer(rng, sick, fault)
					st.expectNamed(sick, fault.kind)
					st.expectSurvival(rng, sick, fault.kind)
					st.stopThoseLetGo(rng, sick)
				})
			})
		}
	}
}

// suffer runs the cluster without the fault, and then with it.
func (st *cluster) suffer(rng *rand.Rand, sick *node, fault grayFault) {
	oneWay, busy := time.Duration(rng.IntN(2)*rng.IntN(100))*time.Millisecond, rng.IntN(2) == 0
	st.Delay = func(from, to kv.NodeID) time.Duration {
		if from == to {
			return 0
		}
		return oneWay
	}
	st.Wait(time.Duration(rng.Int64N(int64(time.Second))))
	for second := -3 - rng.IntN(10); second < fault.within; second++ {
		if second >= 0 {
			fault.strike(sick, second)
		}
		if busy {
			st.others(sick)[0].ask(longPut())
		}
		st.Wait(time.Second)
		for _, f := range health.Merge(st.statuses()) {
			if second < 0 || fault.kind == "" || f.Node != sick.ID && f.Peer != sick.ID {
				st.Failf("a false finding in second %d: %s", second, f.Cause)
			}
		}
	}
}

func (st *cluster) statuses(without ...*node) (answers []kv.StatusAnswer) {
	for _, h := range st.others(without...) {
		if h.Serves() {
			answers = append(answers, kv.StatusAnswer{Node: h.ID, Status: h.Status()})
		}
	}
	return answers
}

// expectNamed checks that each other node knows the fault, and that a fit node leads.
func (st *cluster) expectNamed(sick *node, kind kv.FindingKind) {
	for _, h := range st.others(sick) {
		found := h.Status().Findings
		if kind != "" && (len(found) != 1 || found[0].Kind != kind) {
			st.Failf("%v finds %v, want %s of %v", h.ID, found, kind, sick.ID)
		}
	}
	if found := health.Merge(st.statuses()); !found.MayLead(sick.ID) {
		st.Until("other leaders", 3*time.Second, func() bool {
			return !slices.ContainsFunc(st.Shards(), func(s placement.Shard) bool {
				return st.leaderOf(s.ID) == nil || st.leaderOf(s.ID) == sick
			})
		})
	}
}

// expectSurvival stops as many healthy nodes as may fail, and expects a write.
func (st *cluster) expectSurvival(rng *rand.Rand, sick *node, kind kv.FindingKind) {
	others, most := st.others(sick), len(st.nodes)/2
	survives := verdict.Judge(others[0].Map(), placement.NewReports(st.statuses())).Survives
	if survives < most-1 || kind == "" && survives != most {
		st.Failf("%d nodes survive only %d failures", len(st.nodes), survives)
	}
	rng.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	for _, h := range others[:survives] {
		h.Kill()
	}
	st.Wait(5 * time.Second)
	st.leader(1).write(longPut())
}

// judge returns the verdict on the nodes that run.
func (st *cluster) judge() *verdict.Verdict {
	return verdict.Judge(nil, placement.NewReports(st.statuses()))
}

// stopThoseLetGo starts all nodes, and then stops healthy ones for as long as the verdict lets one
// stop, or be rebuilt. It expects a write after each.
func (st *cluster) stopThoseLetGo(rng *rand.Rand, sick *node) {
	for _, h := range st.others(sick) {
		if !h.Runs() {
			h.Start()
		}
	}
	st.Wait(10 * time.Second)
	others := st.others(sick)
	for _, i := range rng.Perm(len(others)) {
		if v, h := st.judge(), others[i]; v.MayStop(h.ID) == nil || v.MayRebuild(h.ID) == nil {
			h.Kill()
			st.Wait(10 * time.Second)
			// A node whose fault has ended may be taking its leadership back.
			st.Until("a leader", time.Second, func() bool { return st.leaderOf(1) != nil })
			st.leader(1).write(longPut())
		}
	}
}

// Each fault is named by the verdict, and its findings end by themselves once it is mended. Before
// that, a shard moves off the sick node, as in a replacement.
func TestRemediesEndFindings(t *testing.T) {
	suite.SkipIfQuick(t)
	for i, fault := range grayFaults[2:] { // the first two are no faults
		t.Run(fault.name, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(1, uint64(i)))
			prove(t, setting{nodes: 4, health: true}, func(st *cluster) {
				sick := st.node(3)
				st.suffer(rng, sick, fault)
				want := fault.kind
				if want == health.NodeDown { // the verdict also has the word of the node itself
					want = health.NodeCutOff
				}
				v := st.judge()
				isNamed := slices.ContainsFunc(v.Findings, func(f kv.Finding) bool {
					return f.Kind == want && (f.Node == sick.ID || f.Peer == sick.ID)
				})
				if !isNamed || want == health.NodeRestarting && v.Survives > 0 {
					st.Failf("it survives %d, and finds %v", v.Survives, v.Findings)
				}
				st.moveOff(sick, fault)
				st.mend(sick)
				st.Until("no findings", 2*time.Minute, func() bool {
					st.Wait(time.Second)
					return len(st.judge().Findings) == 0
				})
			})
		})
	}
}

// Both sides of a partition have a leader, but the one of shard 2 gets no revisions.
func TestMendedNetworkEndsShardDown(t *testing.T) {
	suite.SkipUnlessLong(t)
	prove(t, setting{nodes: 5, splitAt: []string{"m"}, health: true}, func(st *cluster) {
		st.Wait(2 * time.Second)
		st.placeShard(st.node(1), 2, 4, 5, 3)
		st.Wait(10 * time.Second)
		for _, h := range st.nodes[3:] {
			st.isolate(h, st.nodes[:3]...)
		}
		st.Wait(15 * time.Second)
		if v := st.judge(); v.Serves || !slices.ContainsFunc(v.Findings, func(f kv.Finding) bool {
			return f.Kind == verdict.ShardDown && strings.Contains(f.Remedy, "Mend the network")
		}) {
			st.Failf("serves: %v, with %v", v.Serves, v.Findings)
		}
		st.Heal()
		st.Until("no findings", 2*time.Minute, func() bool {
			st.Wait(time.Second)
			return len(st.judge().Findings) == 0
		})
		st.node(4).put("z", "1")
	})
}

// moveOff gives shard 1 to the other nodes while a fault goes on, and waits until it needs the sick
// node no more.
func (st *cluster) moveOff(sick *node, fault grayFault) {
	st.placeOn(st.node(2), 1, 2, 4)
	for second := fault.within; ; second++ {
		fault.strike(sick, second)
		st.Wait(time.Second)
		m := st.node(2).Map()
		quorums := verdict.Judge(m, placement.NewReports(st.statuses())).Quorums
		if q := quorums[1]; q.Doubt == "" && !slices.Contains(q.Holders, sick.ID) {
			return
		} else if second > fault.within+60 {
			st.Failf("shard 1 stays on the sick node: %+v", q)
		}
	}
}

// mend ends each of grayFaults.
func (st *cluster) mend(sick *node) {
	st.Heal()
	sick.StallDisk(false)
	sick.SlowDisk(0)
	sick.SetWallClock(0)
	sick.SetRoom(health.RoomAmple)
	sick.Resume()
}

// The check of survival fails if status counts a node that only answers.
func TestHungDiskDoesNotCount(t *testing.T) {
	prove(t, setting{health: true}, func(st *cluster) {
		sick := st.others(st.leader(1))[0]
		sick.StallDisk(true)
		st.Wait(10 * time.Second)
		st.expectNamed(sick, health.DiskHung)
		st.expectSurvival(rand.New(rand.NewPCG(1, 1)), sick, health.DiskHung)
	}, mutant.CountFailed, mutant.TrustAnswers)
}

func TestSlowSpellEverywhereMakesNoneUnready(t *testing.T) {
	prove(t, setting{health: true}, func(st *cluster) {
		for second := range 30 {
			for _, h := range st.nodes {
				h.StallDisk(second < 15+int(h.ID))
				if why := health.Merge(st.statuses()).WhyUnready(h.ID); why != "" {
					st.Failf("unready in second %d: %s", second, why)
				}
			}
			st.Wait(time.Second)
		}
		if found := health.Merge(st.statuses()); len(found) > 0 {
			st.Failf("findings outlast their fault: %v", found)
		}
		st.awaitPreferred()
	})
}

func TestSlowDisksEverywhereMoveNoLeader(t *testing.T) {
	prove(t, setting{health: true}, func(st *cluster) {
		l := st.leader(1)
		st.Wait(20 * time.Second)
		term := l.Replica(1).Term()
		for _, h := range st.nodes {
			h.SlowDisk(900 * time.Millisecond)
			st.Wait(time.Second)
		}
		if st.Wait(30 * time.Second); l.Replica(1).Term() != term {
			st.Failf("the term has risen from %d to %d", term, l.Replica(1).Term())
		}
	})
}

func TestElectionWaitsForSlowDisk(t *testing.T) {
	prove(t, setting{health: true}, func(st *cluster) {
		l := st.leader(1)
		st.others(l)[0].SlowDisk(1800 * time.Millisecond)
		st.Wait(10 * time.Second)
		l.Kill()
		st.Until("a leader", 20*time.Second, func() bool { return st.leaderOf(1) != nil })
	})
}

// withholdEntries returns a follower that has got heartbeats and probes for a time, but no entries.
func (st *cluster) withholdEntries(d time.Duration) *node {
	sick := st.others(st.leader(1))[0]
	st.Wait(time.Second)
	st.Drop = func(m *sim.Message) bool {
		return m.To == sick.ID && m.RaftOf(1) != nil && len(m.Raft.Msg.GetEntries()) > 0
	}
	st.leader(1).put("a", "1")
	st.Wait(d)
	return sick
}

// A saturated link has long round trips, and these stretch the timers.
func TestLongTimersHideNoLag(t *testing.T) {
	long := timing.Settings{Election: 5 * time.Second}
	set := comparingEvery(time.Hour)
	set.health, set.timers = true, map[kv.NodeID]timing.Settings{1: long, 2: long, 3: long}
	prove(t, set, func(st *cluster) {
		st.expectNamed(st.withholdEntries(25*time.Second), health.ReplicaLags)
	})
}

func TestLaggingReplicaDoesNotCount(t *testing.T) {
	set := comparingEvery(time.Hour)
	set.health = true
	prove(t, set, func(st *cluster) {
		sick := st.withholdEntries(10 * time.Second)
		st.expectNamed(sick, health.ReplicaLags)
		st.expectSurvival(rand.New(rand.NewPCG(1, 1)), sick, health.ReplicaLags)
		st.Heal()
		if st.Wait(5 * time.Second); len(health.Merge(st.statuses())) > 0 {
			st.Failf("the finding outlasts the lag")
		}
	})
}

// No finding shows this fault: the preferred node fails only while it leads.
func TestLeadershipReturnsEverLater(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		sick := st.node(1)
		for _, least := range []time.Duration{0, 20, 40, 80} {
			st.Wait(time.Second)
			st.isolate(sick)
			st.Wait(2 * time.Second)
			st.Connect()
			back := st.Now()
			st.Until("its return", (least+10)*time.Second, func() bool {
				return st.leaderOf(kv.SystemShard) == sick
			})
			if took := st.Now() - back; took < (least-2)*time.Second {
				st.Failf("it leads again after %v, want %d s", took, least)
			}
		}
	})
}
