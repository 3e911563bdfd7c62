package rangestat

import (
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestLimitChangesForgetsTheOldest(t *testing.T) {
	const last, kept = 100, 10
	x, key := New(DefaultBounds(), kv.Range{}, 0), make([]byte, runBytesMax)
	for rev := range kv.Revision(last) {
		key[0] = byte(rev)
		x.Created(key, rev+1)
		x.LimitChanges(kept * (len(key) + changeBytes))
	}
	if c := &x.recent; len(c.runs) != kept || c.through != last-kept {
		t.Errorf("it has %d runs, after revision %v", len(c.runs), c.through)
	}
}
