package archive

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// answer is the status of a node, which leads the system shard or not.
func answer(node kv.NodeID, leads bool, b *kv.BackupStatus) kv.StatusAnswer {
	a := kv.StatusAnswer{Node: node, Status: kv.Status{
		Cluster: us.Cluster, Founding: us.Founding, Ready: true, Backups: b,
	}}
	if leads {
		a.Status.Shards = []kv.ShardStatus{{Replicas: []kv.ReplicaStatus{{Node: node}}}}
	}
	return a
}

// TestChoose: exactly one node makes the backups, whichever of them is asked.
func TestChoose(t *testing.T) {
	well, running, failing := &kv.BackupStatus{}, &kv.BackupStatus{Running: true},
		&kv.BackupStatus{Problem: "no answer"}
	encrypted := &kv.BackupStatus{Encrypted: true}
	since := func(second int64) *kv.BackupStatus {
		return &kv.BackupStatus{JournalSince: new(time.Unix(second, 0))}
	}
	silent := answer(2, true, well)
	silent.Err = errors.New("silent")
	starting := answer(2, true, well)
	starting.Status.Ready = false
	elected := answer(1, true, well)
	elected.Status.Shards[0].Term++
	type answers = []kv.StatusAnswer
	for _, test := range []struct {
		name    string
		answers answers
		want    kv.NodeID
	}{
		{"the leader", answers{answer(1, false, well), answer(2, true, well)}, 2},
		{"a deposed leader", answers{elected, answer(2, true, well)}, 1},
		{"one that is at it", answers{answer(1, true, well), answer(2, false, running)}, 2},
		{"the leader has no plan", answers{answer(3, false, well), answer(2, true, nil)}, 3},
		{"the leader fails", answers{answer(1, true, failing), answer(2, false, well)}, 2},
		{"all fail", answers{answer(1, false, failing), answer(2, true, failing)}, 2},
		{"the leader is down", answers{silent, answer(4, false, well), answer(3, false, well)}, 3},
		{"the leader starts", answers{starting, answer(4, false, well)}, 4},
		{"only one encrypts", answers{answer(1, true, well), answer(2, false, encrypted)}, 2},
		{"one records", answers{answer(1, true, well), answer(2, false, since(5))}, 2},
		{"two record", answers{answer(1, true, since(6)), answer(2, false, since(5))}, 2},
		{"nobody", answers{answer(1, true, nil)}, 0},
	} {
		if got := choose(test.answers); got != test.want {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
	}
}

// cluster is a store whose nodes are this one and others.
type cluster struct {
	*kvfake.Store
	sound
	scheduler *Scheduler
	// other is what the other node tells, nil if there is none.
	other atomic.Pointer[kv.StatusAnswer]
	// tenantErr, if set, is the error of its only tenant.
	tenantErr atomic.Pointer[error]
	follow    atomic.Pointer[kv.FollowStatus]
	// isCompacting has a compaction pass each revision that a read does not hold.
	isCompacting atomic.Bool
}

// Range implements Cluster.
func (c *cluster) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	if c.isCompacting.Load() && req.Revision != 0 && !req.Hold {
		return kv.RangeResponse{}, kv.ErrCompacted
	}
	return c.Store.Range(ctx, req)
}

// Status implements Cluster.
func (c *cluster) Status(ctx context.Context) (kv.Status, error) {
	st, err := c.Store.Status(ctx)
	st.Follow = c.follow.Load()
	return st, err
}

// Statuses implements Cluster.
func (c *cluster) Statuses(context.Context) ([]kv.StatusAnswer, error) {
	answers := []kv.StatusAnswer{answer(1, true, c.scheduler.Status())}
	if other := c.other.Load(); other != nil {
		answers = append(answers, *other)
	}
	return answers, nil
}

// judge returns the verdict on the statuses of the nodes.
func (c *cluster) judge() *verdict.Verdict {
	return verdict.Judge(nil, placement.NewReports(must(c.Statuses(context.Background()))))
}

// schedule runs a scheduler until the function that it returns is called.
func schedule(t *testing.T, plan Plan) (c *cluster, stop func()) {
	t.Helper()
	c = &cluster{Store: kvfake.New()}
	for _, key := range []string{"a", "b"} {
		if _, err := kv.Put(t.Context(), c, kv.PutRequest{Key: []byte(key)}); err != nil {
			t.Fatal(err)
		}
	}
	c.scheduler = NewScheduler(plan, c, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		c.scheduler.Run(ctx)
		close(ended)
	}()
	return c, func() {
		cancel()
		<-ended
	}
}

// TestBackupsAreMadeAndRemoved: there is one for each hour of the last five.
func TestBackupsAreMadeAndRemoved(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		to, err := New(dir)
		if err != nil {
			t.Fatal(err)
		}
		c, stop := schedule(t, Plan{To: to, Every: time.Hour, Keep: 5 * time.Hour})
		time.Sleep(20*time.Hour + 30*time.Minute)
		files, err := to.List(t.Context())
		if err != nil || len(files) != 5 && len(files) != 6 {
			t.Errorf("%d backups, %v", len(files), err)
		}
		st := c.scheduler.Status()
		if st.Late || st.Problem != "" || st.Time == nil || time.Since(*st.Time) > 61*time.Minute {
			t.Errorf("%+v", st)
		}
		// Another node has made one: this one is not needed.
		last := time.Now()
		other := answer(2, false, &kv.BackupStatus{To: to.String(), Time: &last})
		c.other.Store(&other)
		before := files[len(files)-1]
		time.Sleep(55 * time.Minute)
		if files, err = to.List(t.Context()); err != nil || files[len(files)-1] != before {
			t.Errorf("%+v was made, %v", files[len(files)-1], err)
		}
		stop()
	})
}

// TestBackupOutlastsCompactions: the retention is shorter than the time that a backup takes.
func TestBackupOutlastsCompactions(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		to := &folder{dir, syncFolder}
		c, stop := schedule(t, Plan{To: to, Every: time.Hour})
		defer stop()
		c.isCompacting.Store(true)
		time.Sleep(150 * time.Minute)
		if files, err := to.List(t.Context()); err != nil || len(files) != 3 {
			t.Errorf("%d backups, %v", len(files), err)
		}
	})
}

// createEmpty stores an empty backup of the cluster, and returns its name.
func createEmpty(t *testing.T, to Archive, begun time.Time) string {
	t.Helper()
	name := NameOf(us, begun, 1)
	if err := to.Create(t.Context(), name, 0, func(io.Writer) error { return nil }); err != nil {
		t.Fatal(err)
	}
	return name
}

// TestBackupOfTheFutureStopsNone: a node's clock was a year ahead.
func TestBackupOfTheFutureStopsNone(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		to := &folder{dir, syncFolder}
		ahead := time.Now().AddDate(1, 0, 0)
		createEmpty(t, to, ahead)
		c, stop := schedule(t, Plan{To: to, Every: time.Hour})
		defer stop()
		c.other.Store(new(answer(2, false, &kv.BackupStatus{To: to.String(), Time: &ahead})))
		time.Sleep(150 * time.Minute)
		files, err := to.List(t.Context())
		if err != nil || len(files) != 4 {
			t.Fatalf("%d backups, %v", len(files), err)
		}
		if st := c.scheduler.Status(); st.Late || !st.Time.Equal(files[2].Time) {
			t.Errorf("%+v", st)
		}
		if last, err := Latest(dir, files); last.Name != files[2].Name {
			t.Errorf("the newest: %v", err)
		}
	})
}

// TestFrequentBackupsGoOn: another node's clock is ahead by less than InFuture allows.
func TestFrequentBackupsGoOn(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		to, ahead := &folder{dir, syncFolder}, time.Now().Add(clockSkewMax)
		c, stop := schedule(t, Plan{To: to, Every: 10 * time.Second})
		defer stop()
		c.other.Store(new(answer(2, false, &kv.BackupStatus{To: to.String(), Time: &ahead})))
		time.Sleep(45 * time.Second)
		if files, err := to.List(t.Context()); err != nil || len(files) < 4 {
			t.Errorf("%d backups, %v", len(files), err)
		}
	})
}

// TestStatusTellsOfTheFuture: the backup is less than the time between two ahead.
func TestStatusTellsOfTheFuture(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		to, ahead := &folder{dir, syncFolder}, time.Now().Add(50*time.Minute)
		name := createEmpty(t, to, ahead)
		c, stop := schedule(t, Plan{To: to, Every: time.Hour})
		defer stop()
		want := func(when string, told bool) {
			time.Sleep(time.Minute)
			st := c.scheduler.Status()
			if st.Time == nil || st.Time.After(time.Now()) || (st.FutureTime != nil) != told ||
				told && !st.FutureTime.Equal(ahead) ||
				c.judge().Has(verdict.BackupInFuture) != told {
				t.Errorf("%s: %+v", when, st)
			}
		}
		want("in the folder", true)
		if err := to.Remove(t.Context(), name); err != nil {
			t.Fatal(err)
		}
		want("removed", false)
		c.other.Store(new(answer(2, false, &kv.BackupStatus{To: to.String(), Time: &ahead})))
		want("made by another node", true)
		c.other.Store(nil)
		want("without that node", false)
	})
}

// TestClockSetBackHidesNoFailure: the last backup was made while the clock was a year ahead.
func TestClockSetBackHidesNoFailure(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "mount")
	synctest.Test(t, func(t *testing.T) {
		c, stop := schedule(t, Plan{To: &folder{dir, syncFolder}, Every: time.Hour})
		defer stop()
		c.scheduler.mu.Lock()
		c.scheduler.last = time.Now().AddDate(1, 0, 0)
		c.scheduler.mu.Unlock()
		time.Sleep(3 * time.Hour)
		if st := c.scheduler.Status(); !st.Late || st.Time != nil || st.FutureTime == nil {
			t.Errorf("%+v", st)
		}
	})
}

// TestTheLastBackupIsKept: when no new ones can be made, however long.
func TestTheLastBackupIsKept(t *testing.T) {
	suite.SkipIfQuick(t)
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		to := &failing{Archive: &folder{dir, syncFolder}}
		c, stop := schedule(t, Plan{To: to, Every: time.Hour, Keep: 2 * time.Hour})
		time.Sleep(90 * time.Minute)
		to.isFull.Store(true)
		time.Sleep(100 * time.Hour)
		st := c.scheduler.Status()
		if !st.Late || !strings.Contains(st.Problem, "no space") || c.scheduler.Failures() < 90 ||
			c.scheduler.Failures() > 120 {
			t.Errorf("%+v after %d failures", st, c.scheduler.Failures())
		}
		files, err := to.List(t.Context())
		if err != nil || len(files) != 2 {
			t.Errorf("%d backups, %v", len(files), err)
		}
		to.isFull.Store(false)
		time.Sleep(time.Minute)
		if st := c.scheduler.Status(); st.Problem != "" || c.judge().Has(verdict.BackupLate) {
			t.Errorf("%+v", st)
		}
		// The outage looks like a jump of the clock, so the older ones go one by one.
		if files, err = to.List(t.Context()); err != nil || len(files) != 2 {
			t.Errorf("%d backups, %v", len(files), err)
		}
		stop()
	})
}

// failing is an archive in which nothing can be written while it is full.
type failing struct {
	Archive
	isFull atomic.Bool
}

// Create implements Archive.
func (f *failing) Create(
	ctx context.Context, name string, size int64, fill func(io.Writer) error,
) error {
	return f.Archive.Create(ctx, name, size, func(w io.Writer) error {
		if f.isFull.Load() {
			return errors.New("no space left on device")
		}
		return fill(w)
	})
}

// TestAFolderThatIsNotMounted is told in the status at once, and the folder is not created.
func TestAFolderThatIsNotMounted(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "mount")
	synctest.Test(t, func(t *testing.T) {
		c, stop := schedule(t, Plan{To: &folder{dir, syncFolder}, Every: time.Hour})
		time.Sleep(time.Minute)
		if st := c.scheduler.Status(); !strings.Contains(st.Problem, "mount its disk") || st.Late {
			t.Errorf("%+v", st)
		}
		if _, err := os.Stat(dir); err == nil {
			t.Error("it was created")
		}
		if v := c.judge(); !v.Has(verdict.BackupLate) {
			t.Errorf("the findings are %v", v.Findings)
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		st := c.scheduler.Status()
		if st.Problem != "" || st.Time == nil || c.judge().Has(verdict.BackupLate) {
			t.Errorf("once it is mounted: %+v", st)
		}
		stop()
	})
}

// locked is an archive that refuses to list uploads, and to remove one backup.
type locked struct {
	Archive
	name string
}

// RemoveUnfinished implements Archive.
func (locked) RemoveUnfinished(context.Context, Owner, time.Time) error { return os.ErrPermission }

// Remove implements Archive.
func (l locked) Remove(ctx context.Context, name string) error {
	if name == l.name {
		return os.ErrPermission
	}
	return l.Archive.Remove(ctx, name)
}

// TestOnlyOwnBackupsAreRemoved: others are of another cluster, of a twin with the same ID, and of
// an earlier version, which may have been a twin.
func TestOnlyOwnBackupsAreRemoved(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		held := NameOf(us, time.Now().Add(-3*time.Hour), 1)
		stays := map[string]bool{}
		for _, owner := range []Owner{us, {8, 0xf2}, {us.Cluster, 0xf2}, {us.Cluster, 0}} {
			for _, age := range []time.Duration{3 * time.Hour, 2 * time.Hour} {
				name := NameOf(owner, time.Now().Add(-age), 1)
				stays[name] = owner != us || name == held
				if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
		to := locked{&folder{dir, syncFolder}, held}
		c, stop := schedule(t, Plan{To: to, Every: time.Hour, Keep: time.Hour})
		time.Sleep(time.Minute)
		stop()
		early := File{Owner: Owner{Cluster: us.Cluster}}
		if err := c.scheduler.removeOld(t.Context(), early, 0); err != nil {
			t.Error(err)
		}
		for name, want := range stays {
			if _, err := os.Stat(filepath.Join(dir, name)); (err == nil) != want {
				t.Errorf("%s: %v, want it kept: %v", name, err, want)
			}
		}
	})
}

// startingOver is a follower that starts over after its first status.
type startingOver struct {
	cluster
	why string
}

func (c *startingOver) Status(context.Context) (kv.Status, error) {
	follow := &kv.FollowStatus{State: kv.Following, StartedOver: c.why}
	c.why = "the source was restored"
	return kv.Status{Ready: true, Follow: follow}, nil
}

func TestNoBackupSpansTwoCopies(t *testing.T) {
	to, err := New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := &startingOver{cluster: cluster{Store: kvfake.New()}}
	s := NewScheduler(Plan{To: to}, c, slog.New(slog.DiscardHandler))
	for made, want := range []error{errCopied, nil} {
		err := s.make(t.Context(), us, 0)
		if files, _ := to.List(t.Context()); !errors.Is(err, want) || len(files) != made {
			t.Errorf("got %v and %v, want %v", files, err, want)
		}
	}
}
