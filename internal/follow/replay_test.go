package follow

import (
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/kv"
)

// The leader links all writes of an entry in one pass, and looks up a key for each.
func TestLinkingAnEntryFitsATimeSlice(t *testing.T) {
	const slice = cost.SliceSeeks
	var b batch
	added, sent := 0, 0
	send := func() error {
		if b.writes*cost.Seek > cost.Slice {
			t.Errorf("an entry has %d writes", b.writes)
		}
		sent, b = sent+b.writes, batch{}
		return nil
	}
	for i, count := range []int{slice - 1, 4 * slice, 1, slice, slice - 1, 2, slice + 1} {
		writes := make([]mvcc.Write, count)
		for n := range writes {
			writes[n] = mvcc.Write{Key: fmt.Append(nil, n), Tombstone: true}
		}
		added += count
		if err := b.add(kv.Revision(i+2), writes, send); err != nil {
			t.Fatal(err)
		}
	}
	if sent+b.writes != added || b.through != 8 {
		t.Errorf("entries have %d of %d writes, up to %v", sent+b.writes, added, b.through)
	}
}
