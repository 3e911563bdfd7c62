package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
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

func TestForcedPromotionIsNoFailure(t *testing.T) {
	for step, failures := range map[kv.Revision]int64{10: 1, kv.ForcedBump: 0} {
		to := &folder{t.TempDir(), syncFolder}
		synctest.Test(t, func(t *testing.T) {
			c, stop := schedule(t, Plan{To: to, Every: time.Hour, History: true})
			defer stop()
			time.Sleep(30 * time.Minute)
			c.follow.Store(&kv.FollowStatus{State: kv.Primary})
			at, err := c.BumpRevision(t.Context(), step)
			if err == nil {
				_, err = c.Compact(t.Context(), at)
			}
			time.Sleep(time.Hour)
			if n := c.scheduler.Failures(); n != failures || err != nil {
				t.Errorf("a step of %d: %d failures, %v", step, n, err)
			}
		})
	}
}

// failingHistories is an archive that can't store the next histories.
type failingHistories struct {
	Archive
	left int
}

func (f *failingHistories) Create(
	ctx context.Context, name string, size int64, write func(io.Writer) error,
) error {
	if strings.HasSuffix(name, historySuffix) && f.left > 0 {
		f.left--
		return errors.New("the store is down")
	}
	return f.Archive.Create(ctx, name, size, write)
}

// A history is written although the store fails at first. If a backup is removed by hand,
// the changes after it are reported as missing.
func TestHistoryGaps(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		to := &failingHistories{&folder{dir, syncFolder}, attempts - 1}
		c, stop := schedule(t, Plan{To: to, Every: time.Hour, History: true})
		time.Sleep(30 * time.Minute) // the first backup is at revision 3
		for hour := range 2 {
			key := fmt.Appendf(nil, "k%d", hour)
			if _, err := kv.Put(t.Context(), c, kv.PutRequest{Key: key}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Hour)
		}
		stop()
	})
	past, err := FindPast(t.Context(), dir)
	if err != nil || len(past.files) != 3 {
		t.Fatalf("%v, %v", past.files, err)
	}
	past.files = slices.Delete(past.files, 1, 2)
	var told strings.Builder
	err = past.Changes(t.Context(), 4, func(e *kv.Event) error {
		fmt.Fprintf(&told, "%s ", e.KV.Key)
		return nil
	}, func(after, until kv.Revision) { fmt.Fprintf(&told, "(%d, %d] ", after, until) })
	if want := "k0 (4, 5] "; err != nil || told.String() != want {
		t.Errorf("changes: %s, want %s: %v", &told, want, err)
	}
}
