package placement

import (
	"errors"
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestRequests(t *testing.T) {
	m, err := Layout{Nodes: []kv.NodeID{1}, Shards: 2, Replicas: 1}.Build()
	if err != nil {
		t.Fatal(err)
	}
	const member, drained, leaving, gone, unknown = 2, 3, 4, 5, 6
	for i, state := range []NodeState{NodeMember, NodeMember, NodeDrained, NodeLeaving, NodeGone} {
		name := fmt.Sprint("n", i+1)
		m.Nodes = append(m.Nodes, Node{ID: kv.NodeID(i + 1), Name: name, Peer: name, State: state})
	}
	r := NewReports([]kv.StatusAnswer{{Node: 1}, {Node: 2}})
	yes, no := func() bool { return true }, func() bool { return false }
	unchanged := errors.New("unchanged")
	of := func(next Map, err error) error {
		if err == nil && !next.NewerThan(&m) {
			return unchanged
		}
		return err
	}
	for name, c := range map[string]struct{ got, want error }{
		"leave":              {of(m.RequestLeave(member, r)), nil},
		"leave again":        {of(m.RequestLeave(leaving, r)), unchanged},
		"leave when gone":    {of(m.RequestLeave(gone, r)), kv.ErrNodeNotFound},
		"drain":              {of(m.RequestDrain(member, true, r)), nil},
		"drain again":        {of(m.RequestDrain(drained, true, r)), unchanged},
		"drain when leaving": {of(m.RequestDrain(leaving, true, r)), kv.ErrInvalid},
		"drain nobody":       {of(m.RequestDrain(unknown, true, r)), kv.ErrNodeNotFound},
		"refill":             {of(m.RequestDrain(drained, false, r)), nil},
		"refill again":       {of(m.RequestDrain(member, false, r)), unchanged},
		"own address":        {of(m.RequestAddress(member, "n2", nil)), unchanged},
		"freed address":      {of(m.RequestAddress(member, "n5", nil)), nil},
		"taken address":      {of(m.RequestAddress(member, "n1", no)), kv.ErrNodeExists},
		"swapped address":    {of(m.RequestAddress(member, "n1", yes)), nil},
		"merge":              {of(m.RequestMerge(m.Shards[1].Range.Start, r)), nil},
		"merge at no border": {of(m.RequestMerge([]byte("nowhere"), r)), unchanged},
	} {
		if !errors.Is(c.got, c.want) {
			t.Errorf("%s: %v, want %v", name, c.got, c.want)
		}
	}
}

// A command that repeats its request must learn that the merge is called off, and stop.
func TestMergeIsRefusedWhileCalledOff(t *testing.T) {
	t.Parallel()
	m, err := Layout{Nodes: []kv.NodeID{1}, Shards: 2, Replicas: 1}.Build()
	if err != nil {
		t.Fatal(err)
	}
	m.Shards[1].Merge = &Merge{Into: m.Shards[0].ID, Number: 1, CalledOff: true}
	if _, err := m.RequestMerge(m.Shards[1].Range.Start, nil); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("the merge is asked for again: %v", err)
	}
}

func TestLeaderTellsNodesWithoutReplica(t *testing.T) {
	t.Parallel()
	m, err := Layout{Nodes: []kv.NodeID{1, 2}, Shards: 1, Replicas: 2}.Build()
	if err != nil {
		t.Fatal(err)
	}
	shards := []kv.ShardStatus{
		{ID: 0, Replicas: []kv.ReplicaStatus{{Node: 1}, {Node: 2}}},
		{ID: 1, Replicas: []kv.ReplicaStatus{{Node: 1}}},
	}
	if m.Annotate(shards); shards[0].Nodes != nil || len(shards[1].Nodes) != 2 {
		t.Errorf("the nodes are %v and %v", shards[0].Nodes, shards[1].Nodes)
	}
}
