package lifecycle

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestAdmitNewcomer(t *testing.T) {
	m, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1}.Build()
	if err != nil {
		t.Fatal(err)
	}
	m.Nodes = []placement.Node{{ID: 1, Name: "a", Peer: "a:1"}, {ID: 2, Name: "b", Peer: "b:1"}}
	runs := func(id kv.NodeID) bool { return id == 1 }
	reports := func() (*placement.Reports, error) { return placement.NewReports(nil), nil }
	for name, c := range map[string]struct {
		node    Newcomer
		id      kv.NodeID
		changes bool
		err     error
	}{
		"new":         {Newcomer{Name: "c", Peer: "c:1"}, 3, true, nil},
		"added twice": {Newcomer{Name: "b", Peer: "b:1"}, 0, false, kv.ErrNodeExists},
		"joins again": {Newcomer{Name: "b", Peer: "b:1", Joins: true}, 2, false, nil},
		"has moved":   {Newcomer{Name: "b", Peer: "c:1", Joins: true}, 2, true, nil},
		"name in use": {Newcomer{Name: "a", Peer: "c:1", Joins: true}, 0, false, kv.ErrNodeExists},
		"was removed": {Newcomer{Name: "c", Peer: "c:1", As: 3}, 0, false, kv.ErrNodeNotFound},
	} {
		next, id, err := c.node.Admit(&m, runs, reports)
		if id != c.id || next.NewerThan(&m) != c.changes || !errors.Is(err, c.err) {
			t.Errorf("%s: ID %d in map %d, %v", name, id, next.Version(), err)
		}
	}
}
