package health

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// The faults that the simulator lacks, and what must not be taken for one.
func TestMonitor(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		measure func(in *Measured, round int64)
		want    kv.FindingKind
	}{
		"the engine hangs": {func(in *Measured, round int64) {
			in.Disks[EngineDisk].Waiting = time.Duration(round) * Interval
		}, DiskHung},
		"far slower than the peer": {func(in *Measured, _ int64) {
			in.Disks[LogDisk] = Writes{Mean: 90 * ms, Longest: 90 * ms}
		}, DiskSlow},
		"a little slower": {func(in *Measured, _ int64) {
			in.Disks[LogDisk] = Writes{Mean: 60 * ms, Longest: 900 * ms}
		}, ""},
		"stuck":    {func(in *Measured, _ int64) { in.Stuck = time.Minute }, WorkerStuck},
		"a detour": {func(in *Measured, _ int64) { in.Members[1].Relayed = true }, LinkBroken},
		"much loss": {func(in *Measured, round int64) {
			in.Members[1].Sent, in.Members[1].Lost = 10*round, round
		}, LinkUnstable},
		"a saturated link": {func(in *Measured, round int64) {
			in.Members[1].Sent, in.Members[1].Lost, in.Members[1].Queued = 10*round, round, true
		}, ""},
		"little loss": {func(in *Measured, round int64) {
			in.Members[1].Sent, in.Members[1].Lost = 1000*round, round
		}, ""},
		"resets": {func(in *Measured, round int64) {
			in.Members[1].Connects = uint64(round / 5)
		}, LinkUnstable},
	} {
		peer := &Facts{Hears: []kv.NodeID{1}, Disks: [diskCount]Disk{{Latency: 8 * ms}}}
		m, now := NewMonitor(0, 1), wire.Instant(0)
		var found Findings
		for round := range int64(20) {
			for !m.Tick(now) {
				now += wire.Instant(TickInterval)
			}
			in := &Measured{Members: []Member{{Node: 1}, {Node: 2, Connected: true}}}
			test.measure(in, round)
			for _, p := range m.Round(now, in) {
				m.Answered(now, p, peer)
			}
			found = Find(m.Cluster(in, m.Facts()))
		}
		if test.want != "" && !found.Has(1, test.want) || len(found) > min(len(test.want), 1) {
			t.Errorf("%s: found %v, want %q", name, found, test.want)
		}
	}
}

func TestLinkIsSaturatedIfAllItsPacketsWait(t *testing.T) {
	for _, toAll := range []bool{false, true} {
		peer := &Facts{Hears: []kv.NodeID{1, 2, 3}}
		m, now := NewMonitor(0, 1), wire.Instant(0)
		for round := range 3 * queuedRounds {
			isBusy := round < 2*queuedRounds // then its clients are spread
			for !m.Tick(now) {
				now += wire.Instant(TickInterval)
			}
			in := &Measured{Members: []Member{
				{Node: 1},
				{Node: 2, Connected: true, Queued: isBusy},
				{Node: 3, Connected: true, Queued: isBusy && toAll},
			}}
			for _, p := range m.Round(now, in) {
				m.Answered(now, p, peer)
			}
			found := Find(m.Cluster(in, m.Facts()))
			if round != queuedRounds-1 && round != queuedRounds &&
				found.Has(1, LinkSaturated) != (isBusy && toAll && round > queuedRounds) {
				t.Fatalf("to all %v, round %d: %v", toAll, round, found)
			}
		}
	}
}

func TestLateProbesOnSaturatedLinkAreNoFault(t *testing.T) {
	for _, queued := range []bool{false, true} {
		m := linkMeter{}
		for range 4 * longRounds {
			m.round(Member{Connected: true, Queued: queued})
		}
		if fault := m.fault(); (fault == "") != queued {
			t.Errorf("queued %v: %q", queued, fault)
		}
	}
}

func TestPauseIsNoFaultOfDiskOrPeer(t *testing.T) {
	m, now := NewMonitor(0, 1), wire.Instant(time.Minute)
	in := &Measured{Members: []Member{{Node: 1}, {Node: 2}}, Stuck: time.Minute}
	in.Disks[LogDisk].Waiting = time.Minute
	m.Tick(now)
	m.Round(now, in)
	if found := Find(m.Cluster(in, m.Facts())); len(found) > 0 {
		t.Error(found)
	}
}

func TestStuckEverywhere(t *testing.T) {
	for _, test := range []struct {
		own, peer time.Duration
		restart   bool
	}{
		{10 * time.Second, 0, true},
		{10 * time.Second, 2 * time.Second, false},
		{spellMax, spellMax, true},
	} {
		found := Find(&Cluster{Self: 1, Reports: []Report{
			{Node: 1, Facts: &Facts{Stuck: test.own}}, {Node: 2, Facts: &Facts{Stuck: test.peer}},
		}})
		if !found.Has(1, WorkerStuck) || found.NeedsRestart(1) != test.restart ||
			(found.WhyUnready(1) != "") != test.restart {
			t.Errorf("%+v: %v", test, found)
		}
	}
}

func TestFactsFitIntoAPacket(t *testing.T) {
	const peers = 8
	disk := Disk{time.Hour, time.Second, windowRounds, time.Second, time.Second}
	data, err := json.Marshal(Facts{
		Started: 1 << 60, Wall: 1 << 60, Disks: [diskCount]Disk{disk, disk},
		Hears: make([]kv.NodeID, peers),
		Links: slices.Repeat([]Link{{To: 10, Fault: LinkUnstable, Slow: 100}}, peers),
	})
	if err != nil || len(data) > 1000 {
		t.Errorf("%d bytes: %v", len(data), err)
	}
}

// A host that runs a process only half of the time causes no pause that is long enough to count.
func TestShortPausesMakeLate(t *testing.T) {
	const ms = time.Millisecond
	for delay, want := range map[time.Duration]bool{ms: false, 40 * ms: true} {
		m, now := NewMonitor(0, 1), wire.Instant(0)
		for range 100 {
			now += wire.Instant(TickInterval + delay)
			m.Tick(now)
		}
		in := &Measured{Members: []Member{{Node: 1}}}
		m.Round(now, in)
		if late := m.Cluster(in, m.Facts()).Delays().Late[1]; (late > delay/2) != want {
			t.Errorf("with ticks that are %v late: %v", delay, late)
		}
	}
}

// A peer restarts every 45 s. In between it counts as failed only if it has crashed each time.
func TestCrashesOutlastTheirPauses(t *testing.T) {
	const run = wire.Instant(45 * time.Second)
	for _, crashed := range []bool{false, true} {
		var m linkMeter
		for started := run; started <= 4*run; started += run {
			m.answered(started, Probe{}, &Facts{Started: started, Crashed: crashed})
		}
		restarts, crashes := m.restarts.goesOn(5 * run)
		if restarts != crashed || crashes != crashed {
			t.Errorf("crashed %v: before the next start, %v and %v", crashed, restarts, crashes)
		}
		if restarts, _ := m.restarts.goesOn(6 * run); restarts {
			t.Errorf("crashed %v: the finding outlasts its fault", crashed)
		}
	}
}
