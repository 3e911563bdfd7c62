package kv_test

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestRevisionAfter(t *testing.T) {
	taken := time.Date(2025, time.January, 1, 0, 1, 40, 0, time.UTC)
	now := taken.Add(time.Minute)
	for name, c := range map[string]struct {
		rev       kv.Revision
		then, now time.Time
		want      kv.Revision
	}{
		"a young cluster":         {7, taken, now, 160e6},
		"a restored cluster":      {90e6, taken, now, 160e6},
		"ahead of the time":       {500e6, taken, now, 560e6},
		"ahead, at no known time": {500e6, time.Time{}, now, 660e6},
		"a clock that is behind":  {500e6, now, taken, 500e6 + kv.RestoreBumpMin},
		"a clock in 1970":         {7, taken, time.Unix(0, 0), 7 + kv.RestoreBumpMin},
	} {
		if got := kv.RevisionAfter(c.rev, c.then, c.now); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
