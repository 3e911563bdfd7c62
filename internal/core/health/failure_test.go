package health

import "testing"

func TestFailureBeforeFirstRound(t *testing.T) {
	t.Parallel()
	m := NewMonitor(0, 1)
	m.Failed(Failure{Node: 2, Started: 1, Reason: OldCopy})
	in := &Measured{Members: []Member{{Node: 1, Name: "n1"}, {Node: 2, Name: "n2"}}}
	m.Round(1, in)
	if found := Find(m.Cluster(in, m.Facts())); !found.Has(2, NodeFailed) {
		t.Errorf("n2 has said why it stops, but the findings are %v", found)
	}
}
