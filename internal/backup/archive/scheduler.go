package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/backup/encryption"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
)

// Plan says where the backups of a cluster go, and how often.
type Plan struct {
	// To is nil if there are none.
	To Archive
	// Every is the time from the start of one backup to the start of the next.
	Every time.Duration
	// Keep is the age at which backups are removed, 0 for never.
	Keep time.Duration
	// History is true if the changes between each two backups are kept as well.
	History bool
	// EncryptTo is empty if backups and histories are not encrypted.
	EncryptTo encryption.Recipients
	// Temp is the directory in which the changes of tenants wait for the next backup.
	Temp string
}

// The bounds of the settings.
const (
	everyMin = time.Second
	timeMax  = 100 * 365 * 24 * time.Hour
)

// Check returns kv.ErrInvalid with the name of the setting that is out of bounds.
func (p *Plan) Check() error {
	switch {
	case p.To == nil:
		return nil
	case p.Every < everyMin || p.Every > timeMax:
		return kv.Invalid("backup-every: %v must be at least %v", p.Every, everyMin)
	case p.Keep < 0 || p.Keep > timeMax:
		return kv.Invalid("backup-keep: %v must be an age, or 0 to keep all", p.Keep)
	}
	return nil
}

// create writes a file to the archive, encrypted if the plan asks for it.
func (p *Plan) create(
	ctx context.Context, name string, size int64, fill func(io.Writer) error,
) error {
	return p.To.Create(ctx, name, size, func(w io.Writer) error {
		return p.EncryptTo.Encrypt(w, fill)
	})
}

// Cluster is the cluster that a Scheduler backs up. With tenants it is a backup.Host too.
type Cluster interface {
	kv.Store
	kv.RecordStore
	Statuses(ctx context.Context) ([]kv.StatusAnswer, error)
}

// Scheduler makes backups of a cluster whenever one is due. Each node has one. The
// nodes agree by their statuses on the one that makes the backups.
type Scheduler struct {
	plan    Plan
	cluster Cluster
	// host is the cluster, or nil if it needs no journals.
	host backup.Host
	log  *slog.Logger
	// listed means that this node has listed the archive. retry is the time of the next
	// try after a failure, and failed the number of failures since the last success.
	// Only Run uses them.
	listed bool
	retry  time.Time
	failed int
	// journal is nil unless this node records one. Only Run changes it.
	journal atomic.Pointer[recording]

	mu sync.Mutex // guards what follows
	// began is when the scheduler started, last the time of the newest known backup.
	began, last time.Time
	bytes       int64
	running     bool
	problem     string
	failures    int64
	// futureListed and futureReported are the times of a backup that is dated in the future, in the
	// last list and in the last statuses. They are zero if there was none.
	futureListed, futureReported time.Time
}

// NewScheduler returns a scheduler, which starts with Run.
func NewScheduler(plan Plan, cluster Cluster, log *slog.Logger) *Scheduler {
	s := &Scheduler{plan: plan, cluster: cluster, log: log, began: time.Now()}
	if plan.History {
		s.host, _ = cluster.(backup.Host)
	}
	return s
}

const (
	// checksPerBackup is how many times per backup interval the scheduler checks whether
	// one is due, within the bounds below.
	checksPerBackup  = 20
	checkIntervalMin = time.Second
	checkIntervalMax = 30 * time.Second
	// retryPauseMin doubles with each failure, up to the time between two backups.
	retryPauseMin = 30 * time.Second
	// unfinishedAge is how old an upload must be to be removed.
	unfinishedAge = 24 * time.Hour
	// attempts limits the tries at a backup that is overtaken by compaction, and at a
	// history that could not be stored.
	attempts = 3
	// stopTimeout is how long a node that stops may take to write its journal.
	stopTimeout = 3 * time.Second
)

func (p *Plan) checkInterval() time.Duration {
	return min(max(p.Every/checksPerBackup, checkIntervalMin), checkIntervalMax)
}

// Run makes backups until ctx ends.
func (s *Scheduler) Run(ctx context.Context) {
	if s.plan.To == nil {
		return
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		s.writePartial(ctx)
	}()
	pause := checkIntervalMin
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		answers, err := s.cluster.Statuses(ctx)
		if err != nil || len(answers) == 0 {
			continue // it stops
		}
		s.learn(answers)
		if r := s.journal.Load(); r != nil && !s.isLast(r.after) { // another node has taken over
			s.writePartial(ctx)
		}
		if s.hasListedFuture() { // so that the status follows its removal
			_, _ = s.list(ctx, ownerOf(&answers[0].Status)) // the next backup reports a failure
		}
		chosen := choose(answers)
		if chosen != 0 { // else the cluster has just started
			pause = s.plan.checkInterval()
		}
		if chosen == answers[0].Node && time.Now().After(s.retry) {
			s.ensureJournal(ctx, ownerOf(&answers[0].Status))
			s.backUpIfDue(ctx, answers)
		}
	}
}

// choose returns the node that should take backups, or 0. A node that is taking one keeps
// the job. Otherwise, among the ready nodes with a plan, it prefers one without a
// failure, then the one that has recorded a journal for longest, then the system shard's leader,
// then the first. If any node encrypts, those that don't are left out.
func choose(answers []kv.StatusAnswer) kv.NodeID {
	var leader kv.NodeID
	var term uint64
	var candidates []*kv.StatusAnswer
	for i := range answers {
		a := &answers[i]
		for _, shard := range a.Status.Shards {
			// Only a leader lists the replicas, but it may not know that it was deposed.
			if shard.ID == kv.SystemShard && shard.Replicas != nil && shard.Term >= term {
				leader, term = a.Node, shard.Term
			}
		}
		if b := a.Status.Backups; a.Err == nil && b != nil && (a.Status.Ready || b.Running) {
			candidates = append(candidates, a)
		}
	}
	if slices.ContainsFunc(answers, encrypts) {
		candidates = slices.DeleteFunc(candidates, func(a *kv.StatusAnswer) bool {
			return !encrypts(*a)
		})
	}
	if len(candidates) == 0 {
		return 0
	}
	rank := func(a *kv.StatusAnswer) []int64 {
		switch b := a.Status.Backups; {
		case b.Running:
			return []int64{0}
		case b.Problem == "" && b.JournalSince != nil:
			return []int64{1, b.JournalSince.UnixMilli()}
		case b.Problem == "" && a.Node == leader:
			return []int64{2}
		case b.Problem == "":
			return []int64{3}
		case a.Node == leader:
			return []int64{4}
		}
		return []int64{5}
	}
	return slices.MinFunc(candidates, func(a, b *kv.StatusAnswer) int {
		return cmp.Or(slices.Compare(rank(a), rank(b)), cmp.Compare(a.Node, b.Node))
	}).Node
}

func encrypts(a kv.StatusAnswer) bool {
	return a.Status.Backups != nil && a.Status.Backups.Encrypted
}

// learn updates the newest backup from other nodes' statuses.
func (s *Scheduler) learn(answers []kv.StatusAnswer) {
	var future time.Time
	for _, a := range answers {
		if b := a.Status.Backups; b != nil && b.Time != nil && b.To == s.plan.To.String() {
			s.recordBackup(*b.Time, b.Bytes)
			if InFuture(*b.Time) {
				future = *b.Time
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.futureReported = future
}

// recordBackup records a complete backup. A newer one clears the last failure. One dated in the
// future is ignored, so that it can't delay the next.
func (s *Scheduler) recordBackup(begun time.Time, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isAhead(begun) && (begun.After(s.last) || s.isAhead(s.last)) {
		s.last, s.bytes, s.problem = begun, bytes, ""
	}
}

// isAhead reports whether a backup would hold up the next ones if it counted as the last.
func (s *Scheduler) isAhead(begun time.Time) bool {
	return InFuture(begun) || time.Until(begun) > s.plan.Every
}

// backUpIfDue makes a backup if one is due, and removes old ones.
func (s *Scheduler) backUpIfDue(ctx context.Context, answers []kv.StatusAnswer) {
	if s.listed && !s.isDue() {
		return
	}
	owner := ownerOf(&answers[0].Status)
	_, err := s.list(ctx, owner)
	if err == nil && s.isDue() {
		err = s.make(ctx, owner, s.size(answers))
	}
	if ctx.Err() != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.problem, s.failed, s.retry = "", 0, time.Time{}
		return
	}
	pause := min(retryPauseMin<<min(s.failed, 10), s.plan.Every)
	s.failed++
	s.failures++
	s.problem, s.retry = err.Error(), time.Now().Add(pause)
	s.log.Error("the backup has failed", "to", s.plan.To.String(), "err", err, "again_in", pause)
}

// list returns the backups of the cluster, and notes the newest.
func (s *Scheduler) list(ctx context.Context, owner Owner) ([]File, error) {
	files, err := s.plan.To.List(ctx)
	if err != nil {
		return nil, err
	}
	s.listed = true
	files = slices.DeleteFunc(files, func(f File) bool { return f.Owner != owner })
	var future File
	for i, f := range files {
		if InFuture(f.Time) {
			files, future = files[:i], f
			break
		}
		s.recordBackup(f.Time, f.Bytes)
	}
	s.noteFuture(future)
	return files, nil
}

// noteFuture notes the first backup of a list that is dated in the future, or the zero File.
func (s *Scheduler) noteFuture(f File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.Name != "" && !f.Time.Equal(s.futureListed) {
		s.log.Warn("a backup is dated in the future; check the nodes' clocks, and remove it",
			"in", s.plan.To.String(), "name", f.Name)
	}
	s.futureListed = f.Time
}

func (s *Scheduler) hasListedFuture() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return InFuture(s.futureListed)
}

func (s *Scheduler) isDue() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.last) >= s.plan.Every || s.isAhead(s.last)
}

// size estimates the size of the next backup by the last one, with room to grow, or if
// there is none, by the nodes' data.
func (s *Scheduler) size(answers []kv.StatusAnswer) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bytes > 0 {
		return 2 * s.bytes
	}
	var stored int64
	for i := range answers {
		stored += answers[i].Status.Storage.Bytes
	}
	return stored
}

// make makes a backup and then removes old ones, so that there is always a complete one.
func (s *Scheduler) make(ctx context.Context, owner Owner, size int64) (err error) {
	s.setRunning(true)
	defer s.setRunning(false)
	var begun time.Time
	var sum backup.Summary
	var omitted []string
	var firstCause error
	omit := func(tenant string, cause error) {
		omitted, firstCause = append(omitted, tenant), cmp.Or(firstCause, cause)
	}
	for range attempts {
		if sum, begun, err = s.write(ctx, owner, size, omit); !errors.Is(err, kv.ErrCompacted) {
			break
		}
	}
	if errors.Is(err, errOvertaken) {
		s.log.Info("backup dropped", "to", s.plan.To.String(), "cause", errOvertaken)
		return nil
	}
	if err != nil {
		return err
	}
	s.recordBackup(begun, sum.Bytes)
	made, _ := parseName(NameOf(owner, begun, sum.Revision))
	s.log.Info("backup made", "to", s.plan.To.String(), "name", made.Name,
		"revision", int64(sum.Revision), "keys", sum.Keys, "bytes", sum.Bytes,
		"tenants", sum.Tenants.Count, "took", time.Since(begun).Round(time.Millisecond))
	if err = s.writeHistory(ctx, owner, begun, sum, size); err != nil {
		err = fmt.Errorf("the backup is made, but not the history before it: %w", err)
	}
	if failed := s.writeJournal(ctx, made, omitted); failed != nil {
		failed = fmt.Errorf("the backup is made, but not the journal before it: %w", failed)
		err = errors.Join(err, failed)
	}
	if len(omitted) > 0 {
		return errors.Join(err, fmt.Errorf("the backup is made, but lacks %d of the tenants, so "+
			"old ones are kept. The first is %q: %v", len(omitted), omitted[0], firstCause))
	}
	if failed := s.removeOld(ctx, owner); failed != nil {
		failed = fmt.Errorf("the backup is made, but old ones can't be removed: %w", failed)
		return errors.Join(err, failed)
	}
	return err
}

// errOvertaken ends the backup of a node that was partitioned or paused. Between two
// others, it would break the chain of their histories.
var errOvertaken = errors.New("another node has made a later backup meanwhile")

// errCopied ends a backup that may have keys of two copies of a source, or of an unfinished one.
var errCopied = errors.New("the cluster has copied its source again meanwhile")

// wasCopying reports whether a follower may have copied its source between two statuses.
func wasCopying(before, after *kv.Status) bool {
	a, b := before.Follow, after.Follow
	return a != nil && b != nil && a.State != kv.Primary &&
		(!before.Ready || !after.Ready || a.StartedOver != b.StartedOver)
}

// write writes a backup as of the current revision. It begins only once that is known, so that
// the times of backups ascend with their revisions.
func (s *Scheduler) write(
	ctx context.Context, owner Owner, size int64, omit func(tenant string, cause error),
) (sum backup.Summary, begun time.Time, err error) {
	before, err := s.cluster.Status(ctx)
	if err != nil {
		return sum, begun, err
	}
	now, err := retryingStore{s.cluster}.Range(ctx, kv.RangeRequest{Limit: 1})
	if err != nil {
		return sum, begun, err
	}
	begun = time.Now().UTC().Truncate(time.Second)
	opts := backup.Options{Time: begun, Revision: now.Revision, Users: s.users, Omit: omit}
	opts.Tenants, _ = s.cluster.(backup.Tenants)
	name := NameOf(owner, begun, now.Revision)
	err = s.plan.create(ctx, name, size, func(w io.Writer) (err error) {
		if sum, err = backup.Write(ctx, retryingStore{s.cluster}, w, opts); err != nil {
			return err
		}
		if after, err := s.cluster.Status(ctx); err != nil || wasCopying(&before, &after) {
			return cmp.Or(err, errCopied)
		}
		// If listing fails, an extra backup is better than none.
		files, _ := s.list(ctx, owner)
		later := func(f File) bool { return f.Name > name && f.Revision >= now.Revision }
		if slices.ContainsFunc(files, later) {
			return errOvertaken
		}
		return nil
	})
	return sum, begun, err
}

func (s *Scheduler) users(ctx context.Context) (*auth.Tables, error) {
	return auth.ReadTables(ctx, s.cluster)
}

// writeHistory writes the changes between the backup next and its predecessor, if the
// plan asks for it and there are any. It lists again, since another node may have
// finished the predecessor meanwhile.
func (s *Scheduler) writeHistory(
	ctx context.Context, owner Owner, begun time.Time, next backup.Summary, size int64,
) error {
	if !s.plan.History {
		return nil
	}
	return retryChanges(ctx, func() error {
		files, err := s.list(ctx, owner)
		own := NameOf(owner, begun, next.Revision)
		files = slices.DeleteFunc(files, func(f File) bool { return f.Name >= own })
		if len(files) == 0 || files[len(files)-1].Revision >= next.Revision {
			return err
		}
		last := files[len(files)-1]
		times, err := timeline.Read(ctx, s.cluster, next.Revision)
		if err != nil {
			return err
		}
		users := func(ctx context.Context) (*auth.Tables, error) {
			t, err := s.users(ctx)
			if err == nil && s.host != nil {
				t.Retired = s.host.ShardMap().System.Retired.From(last.Revision + 1)
			}
			return t, err
		}
		err = s.plan.create(ctx, historyName(last.Name), size, func(w io.Writer) error {
			_, err := backup.WriteHistory(ctx, retryingStore{s.cluster}, w, last.Revision, next,
				backup.Options{Users: users, Times: times})
			return err
		})
		if errors.Is(err, kv.ErrCompacted) && s.wasForced(ctx, next.Revision-last.Revision) {
			s.log.Info("the history has a gap at a forced promotion", "after", last.Name)
			return nil
		}
		return err
	})
}

// wasForced reports whether a forced promotion, here or of the source, explains a step in the
// revisions. That compacts on purpose. An old primary's step is shorter by its lost writes.
func (s *Scheduler) wasForced(ctx context.Context, step kv.Revision) bool {
	st, err := s.cluster.Status(ctx)
	return err == nil && st.Follow != nil && step > kv.ForcedBump/2
}

// retryChanges tries some times to write a history or a journal.
func retryChanges(ctx context.Context, write func() error) error {
	for tried := 1; ; tried++ {
		err := write()
		if err == nil || errors.Is(err, kv.ErrCompacted) || tried == attempts {
			return err
		}
		select { // the next backup won't make up for it
		case <-time.After(retryPauseMin):
		case <-ctx.Done():
			return err
		}
	}
}

// removeOld removes the cluster's expired and unfinished backups. Without the founding it can't
// tell them from another cluster's, and removes nothing.
func (s *Scheduler) removeOld(ctx context.Context, owner Owner) error {
	if owner.Founding == 0 {
		return nil
	}
	if err := s.plan.To.RemoveUnfinished(ctx, owner, time.Now().Add(-unfinishedAge)); err != nil {
		s.log.Warn("unfinished backups can't be listed or removed",
			"in", s.plan.To.String(), "err", err)
	}
	if s.plan.Keep == 0 {
		return nil
	}
	files, failed := s.list(ctx, owner)
	for _, f := range expired(files, time.Now().Add(-s.plan.Keep)) {
		err := s.remove(ctx, f)
		if errors.Is(err, errUnavailable) {
			return err
		}
		failed = cmp.Or(failed, err) // a locked backup must not keep the later ones
	}
	return failed
}

// remove removes a backup, and first its changes: nothing would find them without the backup.
func (s *Scheduler) remove(ctx context.Context, f File) error {
	names := []string{historyName(f.Name), journalName(f.Name), partialName(f.Name), f.Name}
	for _, name := range names {
		if err := s.plan.To.Remove(ctx, name); err != nil {
			return err
		}
	}
	s.log.Info("old backup removed", "from", s.plan.To.String(), "name", f.Name)
	return nil
}

func (s *Scheduler) setRunning(is bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = is
}

// Status returns the state of the backups, nil if there is no plan.
func (s *Scheduler) Status() *kv.BackupStatus {
	if s.plan.To == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	st := &kv.BackupStatus{
		To: s.plan.To.String(), EverySeconds: int64(s.plan.Every.Seconds()), Running: s.running,
		Bytes: s.bytes, Problem: s.problem, Encrypted: len(s.plan.EncryptTo) > 0,
	}
	if r := s.journal.Load(); r != nil {
		st.JournalSince = &r.began
	}
	since := s.began
	if !s.last.IsZero() && !InFuture(s.last) { // the clock may have been set back since
		last := s.last
		since, st.Time = last, &last
	}
	for _, begun := range []time.Time{s.last, s.futureReported, s.futureListed} {
		if InFuture(begun) {
			st.FutureTime = &begun
		}
	}
	st.Late = time.Since(since) > 2*s.plan.Every
	return st
}

// Failures counts the failures since the start.
func (s *Scheduler) Failures() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures
}
