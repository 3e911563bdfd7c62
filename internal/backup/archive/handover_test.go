package archive

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// sound is the health of a node without findings. Its clock can be set.
type sound struct {
	ahead      atomic.Int64
	isDisputed atomic.Bool
}

func (*sound) Findings() health.Findings { return nil }

func (s *sound) Time() (time.Time, health.Trust) {
	now := time.Now().Add(time.Duration(s.ahead.Load()))
	if s.isDisputed.Load() {
		return now, health.Disputed
	}
	return now, health.Agreed
}

// pairNode is one of two nodes with one store. Node 1 leads.
type pairNode struct {
	*kvfake.Store
	sound
	id    kv.NodeID
	nodes *[2]*Scheduler
	found *atomic.Pointer[health.Findings]
}

func (n *pairNode) Findings() health.Findings { return *n.found.Load() }

func (n *pairNode) Statuses(context.Context) (answers []kv.StatusAnswer, _ error) {
	n.found.Store(new(health.Find(&health.Cluster{Self: 1, Reports: []health.Report{
		{Node: 1, Facts: &health.Facts{Backup: n.nodes[0].Job()}},
	}})))
	for _, id := range []kv.NodeID{n.id, 3 - n.id} {
		answers = append(answers, answer(id, id == 1, n.nodes[id-1].Status()))
	}
	answers[0].Status.Findings = n.Findings()
	return answers, nil
}

// badMount is an archive that fails, or hangs before a file with a suffix gets its name.
type badMount struct {
	Archive
	hangsAt string
	isBad   atomic.Bool
}

func (m *badMount) Create(
	ctx context.Context, name string, size int64, fill func(io.Writer) error,
) error {
	if m.isBad.Load() && m.hangsAt == "" {
		return os.ErrPermission
	}
	return m.Archive.Create(ctx, name, size, func(w io.Writer) error {
		err := fill(w)
		for m.isBad.Load() && strings.HasSuffix(name, m.hangsAt) {
			<-time.After(time.Second)
		}
		return err
	})
}

// writeFor puts a new key every 20 seconds.
func writeFor(t *testing.T, store kv.Store, d time.Duration) {
	for range d / (20 * time.Second) {
		must(kv.Put(t.Context(), store, kv.PutRequest{Key: fmt.Append(nil, time.Now())}))
		elapse(20 * time.Second)
	}
}

func restoreEach(t *testing.T, dir string) {
	t.Helper()
	past := must(FindPast(t.Context(), dir))
	last := past.files[len(past.files)-1].Revision
	for at := slices.MinFunc(past.files, byRevision).Revision; at <= last; at++ {
		if _, err := past.Write(t.Context(), io.Discard, at, dir); err != nil {
			t.Fatalf("as of %v: %v", at, err)
		}
	}
}

func TestJobPassesOn(t *testing.T) {
	for hangsAt, kind := range map[string]kv.FindingKind{
		"": health.BackupFailing, nameSuffix: health.BackupStuck, historySuffix: health.BackupStuck,
	} {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			store, nodes := kvfake.New(), new([2]*Scheduler)
			found := new(atomic.Pointer[health.Findings])
			mount := &badMount{Archive: &folder{dir, syncFolder}, hangsAt: hangsAt}
			defer mount.isBad.Store(false)
			for i, to := range []Archive{mount, mount.Archive} {
				n := &pairNode{Store: store, id: kv.NodeID(i + 1), nodes: nodes, found: found}
				plan := Plan{To: to, Every: time.Minute, History: true}
				nodes[i] = NewScheduler(plan, n, slog.New(slog.DiscardHandler))
			}
			go nodes[0].Run(t.Context())
			go nodes[1].Run(t.Context())
			for _, isBad := range []bool{false, true, false} {
				mount.isBad.Store(isBad)
				writeFor(t, store, 160*time.Second)
				if st := nodes[1].Status(); st.Late || found.Load().Has(1, kind) != isBad {
					t.Errorf("%q, bad: %v: %+v, %v", hangsAt, isBad, st, *found.Load())
				}
				restoreEach(t, dir)
			}
		})
	}
}

func TestStopWithHungMount(t *testing.T) {
	mount := &badMount{Archive: &folder{t.TempDir(), syncFolder}, hangsAt: nameSuffix}
	mount.isBad.Store(true)
	synctest.Test(t, func(t *testing.T) {
		_, stop := schedule(t, Plan{To: mount, Every: time.Hour})
		time.AfterFunc(2*time.Minute, func() { mount.isBad.Store(false) })
		elapse(time.Minute)
		if stop(); !mount.isBad.Load() {
			t.Error("it has waited for the mount")
		}
		elapse(2 * time.Minute)
	})
}

// Backups go on, each with its history, and only the oldest are removed.
func TestClocksJump(t *testing.T) {
	const far, kept = 40 * 24 * time.Hour, 5
	for _, jump := range []time.Duration{far, -far} {
		to := &folder{t.TempDir(), syncFolder}
		synctest.Test(t, func(t *testing.T) {
			plan := Plan{To: to, Every: time.Minute, Keep: kept * time.Minute, History: true}
			c, stop := schedule(t, plan)
			defer stop()
			var files []File
			for minute := range 16 {
				if c.ahead.Store(0); minute == 6 || minute == 7 {
					c.ahead.Store(int64(jump))
				}
				before := must(c.Range(t.Context(), kv.RangeRequest{})).Revision
				writeFor(t, c, time.Minute)
				files = must(to.List(t.Context()))
				slices.SortFunc(files, byRevision)
				if len(files) < min(minute, kept) || files[len(files)-1].Revision < before {
					t.Fatalf("%v, minute %d: %v", jump, minute, files)
				}
				if minute == 9 {
					restoreEach(t, to.path)
				}
				newest := files[max(len(files)-kept, 0):]
				for i, f := range newest[1:] {
					if !newest[i].HasHistory || f.Revision-newest[i].Revision > 4 {
						t.Fatalf("%v, minute %d: a gap before %v", jump, minute, f)
					}
				}
			}
			if st := c.scheduler.Status(); len(files) > kept+2 || st.FutureTime != nil {
				t.Errorf("%v: %+v, %v", jump, st, files)
			}
			c.isDisputed.Store(true)
			elapse(3 * time.Minute)
			if now := must(to.List(t.Context())); len(now) < len(files)+2 {
				t.Errorf("%v: with a disputed clock, %v became %v", jump, files, now)
			}
		})
	}
}
