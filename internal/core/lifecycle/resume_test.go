package lifecycle

import (
	"errors"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// n2 is lost, n3 starts late, and n4 has never run.
func TestSuspendedNodeWaitsForSurvivors(t *testing.T) {
	members := nodes("a", "b", "c", "d")
	p, n3 := newProcess(t, members), earlier(members[:3])
	s := &p.state
	p.suspended, s.Role, s.Founding, s.Met = true, wire.RoleFounder, n3.Founding, n3.Directories
	s.Lost = member.Lost{2: {s.Met[2]: ""}}
	n3.Map = new(*s.Map)
	n3.Map.System.Epoch++
	p.must(p.run(time.Minute))
	if step := p.Next(p.clock, p.status); step.Resume != nil || p.isOpen() {
		t.Fatalf("without n3: %+v", step)
	}
	p.Answered(p.clock, "c", n3, nil)
	if step := p.Next(p.clock, p.status); step.Resume != n3.Map {
		t.Errorf("with n3: %+v", step)
	}
	s.Map = new(*n3.Map)
	s.Map.Shards = []placement.Shard{{ID: 1, Epoch: 2}}
	n3.Map.Shards = []placement.Shard{{ID: 1, Epoch: 1, Nodes: []kv.NodeID{2, 3}}}
	if step := p.Next(p.clock, p.status); !errors.Is(step.Stop, kv.ErrInvalid) {
		t.Errorf("after a split that n3 has missed: %+v", step)
	}
}
