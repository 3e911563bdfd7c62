package placement

import (
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestRetiredIsBounded(t *testing.T) {
	var r Retired
	for i := range kv.Revision(retiredMax + 2) {
		r = r.With(Settings{Prefix: fmt.Appendf(nil, "/%d/", i)}, 10+i)
	}
	for key, want := range map[string]kv.Revision{"/0/k": 12, "/5/k": 15, "other": 12} {
		if got := r.Floor(kv.PointRange([]byte(key))); got != want || len(r) != retiredMax {
			t.Errorf("with %d entries, the floor of %s is %d, want %d", len(r), key, got, want)
		}
	}
}
