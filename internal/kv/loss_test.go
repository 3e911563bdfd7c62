package kv

import "testing"

func TestDeclaredLost(t *testing.T) {
	met := func(dir Incarnation) NodeStatus {
		return NodeStatus{ID: 5, Contact: Contact{Directory: dir}}
	}
	lost := func(dir Incarnation) NodeStatus {
		n := met(dir)
		n.DeclaredLost = true
		return n
	}
	other := NodeStatus{ID: 4, Contact: Contact{Directory: 9}}
	for _, c := range []struct {
		name    string
		reports []NodeStatus
		want    bool
	}{
		{"nobody declares it", []NodeStatus{met(7), met(0)}, false},
		{"all know the lost directory", []NodeStatus{lost(7), met(7)}, true},
		{"the other never met it", []NodeStatus{lost(7), met(0)}, true},
		{"the other met a new directory", []NodeStatus{lost(7), met(8)}, false},
		{"the new one was declared lost too", []NodeStatus{lost(7), met(8), lost(8)}, true},
		{"who declares it never met it", []NodeStatus{lost(0), met(7)}, true},
	} {
		if got := DeclaredLost(append(c.reports, other)); got[5] != c.want || got[4] {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
}
