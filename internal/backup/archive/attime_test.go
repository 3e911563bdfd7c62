package archive

import (
	"context"
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
)

// TestAt: backups are hourly, from revision 3 on. Keys are written at 0:25, 0:50, 1:15 and so on.
func TestAt(t *testing.T) {
	for history, want := range map[bool][]kv.Revision{
		true: {3, 4, 5, 6, 7, 7}, false: {3, 3, 3, 5, 5, 7},
	} {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			c, stop := schedule(t, Plan{
				To: &folder{dir, syncFolder}, Every: time.Hour, Keep: 9 * time.Hour,
				History: history,
			})
			defer timeline.Record(c, func(ctx context.Context) (kv.Revision, time.Time) {
				rev, _ := timeline.Current(ctx, c)
				return rev, time.Now()
			}, slog.New(slog.DiscardHandler))()
			for range 6 {
				time.Sleep(25 * time.Minute)
				if _, err := kv.Put(t.Context(), c, kv.PutRequest{Key: []byte("k")}); err != nil {
					t.Fatal(err)
				}
			}
			stop()
			past, err := FindPast(t.Context(), dir)
			if err != nil {
				t.Fatal(err)
			}
			for i, rev := range want {
				m, err := past.At(t.Context(), began.Add(time.Duration(25*i+5)*time.Minute))
				isExact := history && i < 5
				if m.Revision != rev || isExact != (m.PrecisionSeconds == 0) {
					t.Errorf("history %v, after %d writes: %v, %v", history, i, m, err)
				}
			}
		})
	}
}

// Where only tenants write, all backups have the same revision.
func TestAtTakesNoLaterBackup(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		until := time.Now().Add(90 * time.Minute)
		_, stop := schedule(t, Plan{To: &folder{dir, syncFolder}, Every: time.Hour})
		time.Sleep(4 * time.Hour)
		stop()
		past, err := FindPast(t.Context(), dir)
		if err != nil {
			t.Fatal(err)
		}
		past.Until = until
		sum, err := past.Write(t.Context(), io.Discard, 3, dir)
		if age := until.Sub(sum.Time); err != nil || age < 0 || age > time.Hour {
			t.Errorf("the backup is %v older, %v", age, err)
		}
	})
}
