package lifecycle

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/wire"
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
}
