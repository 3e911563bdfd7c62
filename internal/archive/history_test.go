package archive

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// TestHistories: three keys are written each hour. One hour is compacted before its backup.
func TestHistories(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c, stop := schedule(t, Plan{
			To: &folder{dir, syncFolder}, Every: time.Hour, Keep: 210 * time.Minute, History: true,
		})
		time.Sleep(30 * time.Minute) // the first backup is at revision 3
		for hour := range 5 {
			for i := range 3 {
				key := fmt.Appendf(nil, "k%d%d", hour, i)
				if _, err := kv.Put(t.Context(), c, kv.PutRequest{Key: key}); err != nil {
					t.Fatal(err)
				}
			}
			if hour == 3 {
				if _, err := c.Compact(t.Context(), 15); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Hour)
		}
		stop()
		if n := c.scheduler.Failures(); n != 1 {
			t.Errorf("%d failures", n)
		}
	})
	// The backups at 9, 12, 15 and 18 are left, and the histories after 9 and 15.
	if left, _ := filepath.Glob(filepath.Join(dir, "*.history")); len(left) != 2 {
		t.Errorf("histories: %q", left)
	}
	past, err := FindPast(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	var told strings.Builder
	err = past.Changes(t.Context(), 11, func(e *kv.Event) error {
		fmt.Fprintf(&told, "%s ", e.KV.Key)
		return nil
	}, func(after, until kv.Revision) { fmt.Fprintf(&told, "(%d, %d] ", after, until) })
	if want := "k21 k22 (12, 15] k40 k41 k42 "; err != nil || told.String() != want {
		t.Errorf("changes: %s, want %s: %v", &told, want, err)
	}
	for at := kv.Revision(8); at <= 19; at++ {
		sum, err := past.Write(t.Context(), io.Discard, at, dir)
		var isRight bool
		switch at {
		case 8:
			isRight = err != nil && strings.Contains(err.Error(), "before the backup at 9")
		case 13, 14, 19:
			isRight = errors.Is(err, errNoHistory)
		default:
			isRight = err == nil && sum.Revision == at && sum.Keys == int64(at-1)
		}
		if !isRight {
			t.Errorf("as of %v: %d keys, %v", at, sum.Keys, err)
		}
	}
}
