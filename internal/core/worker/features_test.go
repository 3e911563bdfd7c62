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

// What a node reports overrides what the map has recorded, and the next map has it. The
// record does not rise while a member has told nothing.
func TestToldLevelsGoBeforeRecordedOnes(t *testing.T) {
	s := newScene(t, 1, placement.Layout{Nodes: []kv.NodeID{1, 2}, Shards: 1, Replicas: 1})
	defer s.close()
	s.network = func(*replica.Send) {}
	s.wait(time.Second)
	rs := s.worker.Replicas()
	for _, level := range []wire.Level{
		feature.Current, feature.Previous, feature.Current,
	} {
		rs.SetPeer(2, 0, level)
		next := *rs.rpc.Map()
		next.Nodes = []placement.Node{{ID: 1}, {ID: 2}, {ID: 3}} // the last one never starts
		next.System.Epoch++
		before := next.System.Level
		s.submit(Request{Map: &wire.MapRequest{Next: next.Encode()}})
		s.wait(time.Second)
		want := min(level, cmp.Or(before, level))
		if m := rs.rpc.Map(); m.Version() != next.Version() || m.System.Level != want {
			t.Fatalf("after %d was told: %+v, want level %d", level, m.System, want)
		}
	}
}

// A replacement starts its worker before a peer tells it the founding release. From then on a
// new format does not wait for a founder that is lost, unless that release is the previous one.
func TestFoundingLevelArrivesAfterTheStart(t *testing.T) {
	for level, want := range map[wire.Level]string{
		feature.Previous: "once all nodes", feature.Current: "map 2",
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
		m.System.Epoch, m.System.Format = 2, feature.FormatHistories
		s.submit(Request{Map: &wire.MapRequest{Next: m.Encode()}})
		if got := strings.Join(s.events, "\n"); !strings.Contains(got, want) {
			t.Errorf("founded with level %d: got %q, want %q", level, got, want)
		}
		s.close()
	}
}
