package timeline

import (
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestAdopt(t *testing.T) {
	older, recent := Line{{2, 0, 1000}, {4, 9000, 9100}}, Line{{4, 9000, 9100}, {8, 9100, 9200}}
	for name, c := range map[string]struct {
		after, current, through kv.Revision
		theirs, want            Line
	}{
		"recent samples": {4, 8, 6, Line{{6, 9100, 9150}}, Line{
			{2, 0, 1000}, {4, 9000, 9100}, {6, 9100, 9150}, {8, 9150, 9200},
		}},
		"older ones, as far as they are replayed": {
			2, 8, 8,
			Line{{3, 2000, 2100}, {8, 3000, 3100}, {9, 4000, 4100}},
			Line{{2, 0, 1000}, {3, 2000, 2100}, {8, 3000, 3100}},
		},
		"another history": {0, 3, 3, Line{{3, 0, 500}}, Line{{3, 0, 500}}},
		"one span for an outage": {
			2, 8, 8, Line{{8, 0, 9300}}, Line{{2, 0, 1000}, {8, 1000, 9300}},
		},
	} {
		own := &cluster{revision: c.current}
		own.records[kv.RecordOlderTimes].Data = older.Encode()
		own.records[kv.RecordRecentTimes].Data = recent.Encode()
		through, err := Adopt(t.Context(), own, c.after, c.theirs)
		got, unread := After(t.Context(), own, 0)
		if err != nil || unread != nil || through != c.through || !slices.Equal(got, c.want) {
			t.Errorf("%s: %v through %d: %v, %v", name, got, through, err, unread)
		}
	}
}
