package placement

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

func (w *world) addTenants(count int) {
	r := w.told()
	for range count {
		next, err := w.m.AddTenant(fmt.Sprint("t", len(w.m.Tenants)), 0, r, nil)
		if err != nil {
			w.t.Fatal(err)
		}
		w.m = next
	}
}

func TestThousandTenantsSpreadInFewSteps(t *testing.T) {
	suite.SkipIfQuick(t)
	w := newWorld(t, 3, 1)
	w.addTenants(999)
	w.rest(0)
	w.join("")
	last := w.join("")
	steps := w.rest(30)
	copies, leaders := w.shares()
	if slices.Max(copies) != 600 || slices.Max(leaders) != 200 || w.copies != 1200 {
		t.Errorf("replicas %v and leaders %v after %d moves", copies, leaders, w.copies)
	}
	t.Logf("%d steps, planned in %v", steps, w.planning)
	w.down[last] = true
	for range 30 + 8 {
		w.step(time.Minute)
	}
	if left := len(w.m.ShardsOn(last)); left > 0 {
		t.Errorf("a lost node still has %d replicas", left)
	}
}

func TestSlowNodesGetOneTenantAtATime(t *testing.T) {
	w := newWorld(t, 3, 1)
	w.addTenants(100)
	w.join("")
	answers := w.reports()
	for _, s := range answers[0].Status.Shards[:50] {
		s.Replicas[1].Silent = true
	}
	if _, moves := w.planner.Next(w.now, &w.m, NewReports(answers)); len(moves) != 1 {
		t.Errorf("moves %v", moves)
	}
}

func TestTenantsSpreadBySize(t *testing.T) {
	w := newWorld(t, 3, 1)
	w.addTenants(4)
	w.bytes = map[kv.ShardID]int64{}
	for s := range w.m.DataShards {
		w.bytes[s.ID] = 10 << 30
	}
	empty := w.join("")
	if w.addTenants(20); len(w.m.ShardsOn(empty)) != 20 {
		t.Errorf("the empty node got %d of 20 new tenants", len(w.m.ShardsOn(empty)))
	}
	for step := range 3 {
		w.step(time.Second)
		isSmall := func(s *Shard) bool { return w.bytes[s.ID] == 0 }
		if large := len(slices.DeleteFunc(w.m.ShardsOn(empty), isSmall)); large != step+1 {
			t.Fatalf("%d large replicas have moved in %d steps", large, step+1)
		}
	}
}

func TestBusyTenantsGetTheirOwnLeaders(t *testing.T) {
	w := newWorld(t, 3, 1)
	w.planner.SplitBytes, w.planner.SplitLoad = 1<<20, BusyLoad
	w.addTenants(9)
	w.traffic = map[kv.ShardID]kv.Traffic{}
	for _, s := range w.m.Tenants {
		if s.Nodes[0] == 2 {
			w.traffic[s.ID] = kv.Traffic{Writes: 2 * BusyLoad, Middle: []byte("m")}
		}
	}
	for range 10 {
		w.step(time.Minute)
	}
	leaders := map[kv.NodeID]bool{}
	for id := range w.traffic {
		leaders[w.m.Shard(id).Nodes[0]] = true
	}
	w.join("")
	if _, grown := w.planner.Split(&w.m, w.told()); len(leaders) != 3 || grown != nil {
		t.Errorf("leaders %v, split %v", leaders, grown)
	}
}

func TestTenantsKeepZones(t *testing.T) {
	w := newWorld(t, 3, 1)
	w.zones = map[kv.NodeID]string{1: "a", 2: "a", 3: "b"}
	w.addTenants(50)
	w.join("c")
	w.addTenants(50)
	w.rest(20)
	if copies, _ := w.shares(); copies[2] != 101 || copies[3] != 101 {
		t.Errorf("replicas %v", copies)
	}
}

func TestLostMapReusesNoTenant(t *testing.T) {
	w := newWorld(t, 3, 1)
	old := w.m
	w.addTenants(1)
	next, err := old.AddTenant("new", 0, w.told(), nil)
	got := next.NameShards(1, kv.FirstTenant, kv.FirstTenant+1)
	if err != nil || got != "shard 1 and tenants recovered-1000001, new" {
		t.Errorf("%s, %v", got, err)
	}
	removed := w.m.next()
	removed.Tenants = removed.Tenants[1:]
	if _, adopted := removed.AdoptTenants(w.told()); len(adopted) > 0 {
		t.Errorf("%v is back after its removal", adopted)
	}
}

func TestFoundersHaveKnownDirectories(t *testing.T) {
	w := newWorld(t, 3, 1)
	known := map[kv.NodeID]kv.Incarnation{1: 0}
	if _, err := w.m.AddTenant("t", 0, w.told(), known); !errors.Is(err, kv.ErrNotReady) {
		t.Errorf("with one directory of three: %v", err)
	}
	known[3] = 7
	next, err := w.m.AddTenant("t", 0, w.told(), known)
	if err != nil || slices.Contains(next.Tenants[0].Nodes, 2) {
		t.Errorf("without that of node 2: %v, %v", next.Tenants, err)
	}
}

func TestNewTenantDoesNotWaitForLostNodes(t *testing.T) {
	w := newWorld(t, 3, 1)
	w.down[2], w.down[3] = true, true
	answers := w.reports()
	if _, err := w.m.AddTenant("t", 0, NewReports(answers), nil); !errors.Is(err, kv.ErrNotReady) {
		t.Errorf("while they may return: %v", err)
	}
	answers[0].Status.Nodes = []kv.NodeStatus{{ID: 2}, {ID: 3}}
	answers[0].Status.Nodes[0].DeclaredLost, answers[0].Status.Nodes[1].DeclaredLost = true, true
	if _, err := w.m.AddTenant("t", 0, NewReports(answers), nil); err != nil {
		t.Errorf("after a recovery: %v", err)
	}
}
