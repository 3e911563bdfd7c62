package worker

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// A member without a replica holds back the first map and the first record until it has told
// that it knows them. Later, a member that never starts holds back nothing.
func TestMembersWithoutCopiesAreCounted(t *testing.T) {
	s := newScene(t, 1, placement.Layout{Nodes: []kv.NodeID{1, 2}, Shards: 1, Replicas: 1})
	defer s.close()
	s.network = func(*replica.Send) {}
	s.wait(time.Second)
	m, err := s.layout.Build()
	s.must(err)
	m.Nodes = []placement.Node{{ID: 1}, {ID: 2}, {ID: 3}}
	m.System.Epoch++
	expect := func(req Request, want string) {
		t.Helper()
		s.events = nil
		s.submit(req)
		if got := strings.Join(s.events, "\n"); !strings.Contains(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	change := Request{Map: &wire.MapRequest{Next: m.Encode()}}
	record := Request{Record: &wire.RecordRequest{Name: 1, Replace: true, Data: []byte("x")}}
	expect(change, "once all nodes")
	s.worker.Replicas().SetPeer(2, 0, 0) // as the first release greets
	expect(change, "once all nodes")
	expect(record, "once all nodes")
	if got := s.worker.Replicas().support[feature.Replicas]; got != feature.Current {
		t.Errorf("the shards of keys have only level %d", got)
	}

	s.worker.Replicas().SetPeer(2, 0, feature.MapChanges.Level())
	expect(change, "map 2")
	split, err := m.PlanSplit([]byte("m"))
	s.must(err)
	change = Request{Map: &wire.MapRequest{Next: split.Encode()}}
	expect(change, "shards can be split once")
	s.worker.Replicas().SetPeer(2, 0, feature.Current)
	expect(change, "map 3")
}

// What a node reports overrides what the map has recorded, and the next map has it. The
// record does not rise while a member has told nothing.
func TestToldLevelsGoBeforeRecordedOnes(t *testing.T) {
	s := newScene(t, 1, placement.Layout{Nodes: []kv.NodeID{1, 2}, Shards: 1, Replicas: 1})
	defer s.close()
	s.network = func(*replica.Send) {}
	s.wait(time.Second)
	rs := s.worker.Replicas()
	for _, level := range []wire.Level{
		feature.Current, feature.MapChanges.Level(), feature.Current,
	} {
		rs.SetPeer(2, 0, level)
		next := *rs.rpc.Map()
		next.Nodes = []placement.Node{{ID: 1}, {ID: 2}, {ID: 3}} // the last one never starts
		next.System.Epoch++
		before := next.System.Level
		s.submit(Request{Map: &wire.MapRequest{Next: next.Proposal()}})
		s.wait(time.Second)
		want := min(level, cmp.Or(before, level))
		if m := rs.rpc.Map(); m.Version() != next.Version() || m.System.Level != want {
			t.Fatalf("after %d was told: %+v, want level %d", level, m.System, want)
		}
	}
}

// A leader of an earlier version answers a proposal with its own map.
func TestOnlyLevelMayDifferFromProposal(t *testing.T) {
	m, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1}.Build()
	if err != nil {
		t.Fatal(err)
	}
	next, err := m.PlanSplit([]byte("m"))
	if err != nil {
		t.Fatal(err)
	}
	proposal := next.Proposal()
	next.System.Level = feature.Current
	if !isAsProposed(&next, proposal) {
		t.Error("the map with the leader's level counts as another one")
	}
	if isAsProposed(&m, proposal) {
		t.Error("the old map counts as the proposed one")
	}
}

// A replacement starts its worker before a peer tells it the founding release. From then on the
// first change does not wait for a founder that is lost, unless that release is the first one.
func TestFoundingLevelArrivesAfterTheStart(t *testing.T) {
	for level, want := range map[wire.Level]string{
		0: "once all nodes", feature.Current: "map 2",
	} {
		s := newScene(t, 1, placement.Layout{Nodes: []kv.NodeID{1, 2, 3}, Shards: 1, Replicas: 1})
		s.network = func(*replica.Send) {}
		s.wait(time.Second)
		id := member.Identity{Role: wire.RoleReplacement, FoundersLevel: level}
		s.worker.Replicas().SetMember(id, map[kv.NodeID]member.Peer{
			2: {Level: feature.Current},
		})
		m, err := s.layout.Build()
		s.must(err)
		m.Nodes = []placement.Node{{ID: 1}, {ID: 2}, {ID: 3}}
		m.System.Epoch++
		s.submit(Request{Map: &wire.MapRequest{Next: m.Encode()}})
		if got := strings.Join(s.events, "\n"); !strings.Contains(got, want) {
			t.Errorf("founded with level %d: got %q, want %q", level, got, want)
		}
		s.close()
	}
}
