package placement

import (
	"errors"
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// placed shows the nodes of the system shard and of two data shards.
func placed(m *Map) string {
	return fmt.Sprint(m.System.Nodes, m.Shards[0].Nodes, m.Shards[1].Nodes)
}

func threeNodes() Map {
	m := Map{System: Shard{Nodes: []kv.NodeID{1, 2, 3}}}
	for id := kv.NodeID(1); id <= 3; id++ {
		m.Nodes = append(m.Nodes, Node{ID: id, Name: id.String(), Peer: id.String() + ":2380"})
	}
	m.Shards = []Shard{
		{ID: 1, Range: kv.Range{End: []byte("m")}, Nodes: []kv.NodeID{1, 2, 3}},
		{ID: 2, Range: kv.Range{Start: []byte("m")}, Nodes: []kv.NodeID{1, 2, 3}},
	}
	return m
}

// TestMoreCopies: a node joins that is not needed. After the number of replicas is
// raised, the next join adds copies on both nodes.
func TestMoreCopies(t *testing.T) {
	m := threeNodes()
	for _, step := range []struct {
		replicas int
		want     string
	}{
		{3, "[n1 n2 n3] [n1 n2 n3] [n1 n2 n3]"},
		{5, "[n1 n2 n3 n4 n5] [n1 n2 n3 n4 n5] [n1 n2 n3 n4 n5]"},
	} {
		name := fmt.Sprintf("n%d", len(m.Nodes)+1)
		m.System.Replicas = step.replicas
		next, err := m.Join(name, name+":2380", (&world{m: m}).told())
		if err != nil {
			t.Fatal(err)
		}
		m = next
		if got := placed(&m); got != step.want {
			t.Errorf("%s joins, for %d copies: %s, want %s", name, step.replicas, got, step.want)
		}
	}
}

// TestAddressOfAnother: two nodes never have the same address.
func TestAddressOfAnother(t *testing.T) {
	m := threeNodes()
	if _, err := m.Rename(1, "n1", "n2:2380"); !errors.Is(err, kv.ErrNodeExists) {
		t.Errorf("n1 moves to the address of n2: %v", err)
	}
	if _, err := m.Rename(1, "n1", "n1:2380"); err != nil {
		t.Errorf("n1 stays where it is: %v", err)
	}
}

// TestNameOfAnother: two members never have the same name, but that of a former one is free.
func TestNameOfAnother(t *testing.T) {
	m := threeNodes()
	if _, err := m.Rename(1, "n2", "n1:2380"); !errors.Is(err, kv.ErrNodeExists) {
		t.Errorf("n1 takes the name of n2: %v", err)
	}
	m.Nodes = append(m.Nodes, Node{ID: 4, Name: "n4", State: NodeGone})
	if next, err := m.Rename(1, "n4", "n1:2380"); err != nil || next.Named("n4").ID != 1 {
		t.Errorf("n1 takes the name of a node that has left: %v", err)
	}
}
