package health

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// diskAfter returns the facts just after the last of some syncs.
func diskAfter(syncs int, each time.Duration) *Facts {
	meter, facts := diskMeter{}, &Facts{}
	for range syncs {
		facts.Disks[LogDisk] = meter.round(Writes{Mean: each, Longest: each}, &pauseMeter{})
	}
	return facts
}

func TestLongSyncs(t *testing.T) {
	for name, c := range map[string]struct {
		own, others   *Facts
		kind          kv.FindingKind
		leads, counts bool
	}{
		"alone":             {diskAfter(4, slowMin), &Facts{}, DiskSlow, false, true},
		"first in a spell":  {diskAfter(4, slowMin), diskAfter(1, slowMin), DiskSlow, true, true},
		"too slow to serve": {diskAfter(3, StallMin), &Facts{}, DiskSlow, false, false},
		"between two hangs": {diskAfter(2, 6*time.Second), &Facts{}, DiskHung, false, false},
	} {
		found := Find(&Cluster{Self: 1, Reports: []Report{
			{Node: 1, Facts: c.own}, {Node: 2, Facts: c.others}, {Node: 3, Facts: c.others},
		}})
		if !found.Has(1, c.kind) || found.MayLead(1) != c.leads ||
			found.CountsForQuorum(1, kv.SystemShard) != c.counts {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

func TestHungEngineHandsOver(t *testing.T) {
	hung, slow := &Facts{}, &Facts{}
	hung.Disks[EngineDisk].Waiting, slow.Disks[EngineDisk].Stalls = time.Minute, 5
	found := Find(&Cluster{Self: 1, Reports: []Report{
		{Node: 1, Facts: hung},
		{Node: 2, Facts: slow},
		{Node: 3, Facts: &Facts{}},
		{Node: 4, Missing: true},
		{Node: 5, Missing: true},
	}})
	if found.MayLead(1) {
		t.Errorf("it keeps leading: %+v", found)
	}
}

// Three nodes share a disk. The last sync of the others was fast, but not those before.
func TestSharedSlowDiskMovesNoLeader(t *testing.T) {
	meter, others := diskMeter{}, &Facts{}
	for _, took := range []time.Duration{slowMin, time.Millisecond, slowMin, time.Millisecond} {
		others.Disks[LogDisk] = meter.round(Writes{Mean: took, Longest: took}, &pauseMeter{})
	}
	found := Find(&Cluster{Self: 1, Reports: []Report{
		{Node: 1, Facts: diskAfter(4, slowMin)}, {Node: 2, Facts: others}, {Node: 3, Facts: others},
	}})
	if !found.Has(1, DiskSlow) || !found.MayLead(1) {
		t.Errorf("%+v", found)
	}
}

func TestDamageBesideAFullDiskStopsNoPuts(t *testing.T) {
	found := Find(&Cluster{Self: 1, Reports: []Report{
		{Node: 1, Facts: &Facts{Room: RoomReserve}},
		{Node: 2, Facts: &Facts{Data: DataFacts{Damage: "000007.sst"}}},
		{Node: 3, Facts: &Facts{}},
	}})
	if found.CountsForQuorum(2, 1) || !found.HaveQuorum(1, []kv.NodeID{1, 2, 3}, 0) {
		t.Errorf("%+v", found)
	}
}
