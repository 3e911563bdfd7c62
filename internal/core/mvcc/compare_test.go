package mvcc

import (
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// Revision 4 is applied, but a write that waits for its revision may still get 3.
func TestCompareWithOvertakenWrite(t *testing.T) {
	view := View{Current: 4, Assigned: 2}
	for operand, want := range map[int64]verdict{2: fails, 3: unknown, 4: unknown} {
		c := &kv.Compare{Target: kv.CompareMod, Relation: kv.Less, Number: operand}
		if got := compareRevision(c, Provisional(1), view.assigned()); got != want {
			t.Errorf("mod < %d: verdict %d, want %d", operand, got, want)
		}
	}
}
