package lifecycle

import (
	"errors"
	"slices"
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

// A survivor that is started too early may get a peer's report before its hello.
func TestSurvivorKeepsItsMapUntilThePlan(t *testing.T) {
	for name, want := range map[string]error{
		"applied": nil, "not applied": kv.ErrInvalid, "lost": ErrLeft,
	} {
		p, n2 := newProcess(t, nodes("a")), earlier(nodes("a", "b"))
		p.must(p.run(time.Second))
		p.cfg.Join, p.status.Map = []string{"b"}, new(*p.cfg.First)
		p.status.Map.System.Epoch, p.status.Map.Nodes = 2, slices.Clone(n2.Nodes)
		onN2, err := placement.Layout{Shards: 1, Replicas: 1, Nodes: []kv.NodeID{2}}.Build()
		p.must(err)
		recovered, memberEpoch := State{Map: &onN2}, uint64(2)
		recovered.Map.System.Epoch, recovered.Map.Nodes = 3, n2.Nodes
		switch name {
		case "applied":
			memberEpoch = 1
		case "lost":
			recovered.Map.Nodes[0].State = placement.NodeGone
		}
		mark := member.Recovered("").With(member.AllShards, memberEpoch)
		recovered.Lost = member.Lost{0: {0: mark}}
		body, err := recovered.EncodeReport(nil)
		p.must(err)
		hello := wire.Hello{Cluster: clusterID, Node: n2.Node, Founding: p.state.Founding.Encode()}
		p.answers["b"], err = DecodeReport(&hello, body)
		p.must(err)

		err = p.run(time.Minute)
		if kept := p.state.Map.Version() == 2; !errors.Is(err, want) ||
			kept != (name == "not applied") {
			t.Errorf("%s: has map %d: %v", name, p.state.Map.Version(), err)
		}
	}
}
