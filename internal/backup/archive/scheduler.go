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
	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/versions"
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
	// Findings and Time do not block.
	Findings() health.Findings
	Time() (time.Time, health.Trust)
}

// Scheduler makes backups of a cluster whenever one is due. Each node has one. The
// nodes agree by their statuses on the one that makes the backups.
type Scheduler struct {
	plan    Plan
	cluster Cluster
	// to is plan.To.
	to *watched
	// host is the cluster, or nil if it needs no journals.
	host backup.Host
	log  *slog.Logger
	// listed means that this node has listed the archive. retry is the time of the next
	// try after a failure, and made the name of its last backup.
	// Only Run uses them.
	listed bool
	retry  time.Time
	made   string
	// journal is nil unless this node records one. Only Run changes it.
	journal atomic.Pointer[recording]

	mu sync.Mutex // guards what follows
	// began is when the scheduler started, last the time of the newest known backup.
	began, last time.Time
	bytes       int64
	running     bool
	problem     string
	// outdated is the last result of whyOutdated. It is no fault of this node.
	outdated string
	// failed counts the failures since the last success, failures all.
	failed, failures int64
	// unwritable is the error of the last probe. Only Run changes it.
	unwritable string
	self       kv.NodeID
	// futureListed and futureReported are the times of a backup that is dated in the future, in the
	// last list and in the last statuses. They are zero if there was none.
	futureListed, futureReported time.Time
}

// NewScheduler returns a scheduler, which starts with Run.
func NewScheduler(plan Plan, cluster Cluster, log *slog.Logger) *Scheduler {
	s := &Scheduler{plan: plan, cluster: cluster, log: log, began: time.Now()}
	if s.to = (&watched{Archive: plan.To}); plan.To != nil {
		s.plan.To = s.to
	}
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
	// uncomparedMax is how many checks wait for the comparison of the clock. A backup with a
	// doubtful date is better than none.
	uncomparedMax = 10
)

func (p *Plan) checkInterval() time.Duration {
	return min(max(p.Every/checksPerBackup, checkIntervalMin), checkIntervalMax)
}

// Run makes backups until ctx ends. It leaves behind a call that hangs in the destination.
func (s *Scheduler) Run(ctx context.Context) {
	if s.plan.To == nil {
		return
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.run(ctx)
	}()
	for <-ctx.Done(); ; {
		select {
		case <-ended:
			return
		case <-time.After(stopTimeout):
			if s.to.stalled() > stopTimeout {
				return
			}
		}
	}
}

func (s *Scheduler) now() time.Time {
	now, _ := s.cluster.Time()
	return now.UTC()
}

// inFuture is InFuture by the cluster's time.
func (s *Scheduler) inFuture(begun time.Time) bool { return begun.Sub(s.now()) > clockSkewMax }

func (s *Scheduler) run(ctx context.Context) {
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		s.writePartial(ctx)
	}()
	pause, uncompared := checkIntervalMin, 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		if _, trust := s.cluster.Time(); trust != health.Uncompared {
			uncompared = 0
		} else if uncompared++; uncompared <= uncomparedMax {
			continue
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
		if s.unwritable != "" {
			s.probe(ctx, ownerOf(&answers[0].Status))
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

// learn updates the newest backup from other nodes' statuses.
func (s *Scheduler) learn(answers []kv.StatusAnswer) {
	var future time.Time
	for _, a := range answers {
		if b := a.Status.Backups; b != nil && b.Time != nil && b.To == s.plan.To.String() {
			s.recordBackup(*b.Time, b.Bytes)
			if s.inFuture(*b.Time) {
				future = *b.Time
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.futureReported, s.self = future, answers[0].Node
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
	return s.inFuture(begun) || begun.Sub(s.now()) > s.plan.Every
}

// backUpIfDue makes a backup if one is due, and removes old ones.
func (s *Scheduler) backUpIfDue(ctx context.Context, answers []kv.StatusAnswer) {
	if s.listed && !s.isDue() {
		return
	}
	if s.noteOutdated(answers[0].Status.Follow) {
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
	if s.noteResult(err); err != nil {
		s.probe(ctx, owner)
	}
}

// noteOutdated reports whether whyOutdated keeps the cluster from making a backup.
func (s *Scheduler) noteOutdated(f *kv.FollowStatus) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outdated = whyOutdated(f)
	return s.outdated != ""
}

func (s *Scheduler) noteResult(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.problem, s.failed, s.retry = "", 0, time.Time{}
		return
	}
	if errors.Is(err, errUnavailable) { // it was tried several times, and the probe may take long
		s.unwritable = err.Error()
	}
	pause := min(retryPauseMin<<min(s.failed, 10), s.plan.Every)
	s.failed++
	s.failures++
	s.problem, s.retry = err.Error(), time.Now().Add(pause)
	s.log.Error("the backup has failed", event.Backup, "to", s.plan.To.String(),
		"err", err, "again_in", pause)
}

// listAll returns the backups of the cluster.
func (s *Scheduler) listAll(ctx context.Context, owner Owner) ([]File, error) {
	files, err := s.to.List(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(files, func(f File) bool { return f.Owner != owner }), nil
}

// list returns those that are not dated in the future, and notes the newest.
func (s *Scheduler) list(ctx context.Context, owner Owner) ([]File, error) {
	files, err := s.listAll(ctx, owner)
	if err != nil {
		return nil, err
	}
	s.listed = true
	var future File
	for i, f := range files {
		if s.inFuture(f.Time) {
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
	return s.inFuture(s.futureListed)
}

func (s *Scheduler) isDue() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now().Sub(s.last) >= s.plan.Every || s.isAhead(s.last)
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
	started := time.Now()
	var made File
	var sum backup.Summary
	var omitted []string
	var firstCause error
	omit := func(tenant string, cause error) {
		omitted, firstCause = append(omitted, tenant), cmp.Or(firstCause, cause)
	}
	for range attempts {
		if sum, made, err = s.write(ctx, owner, size, omit); !errors.Is(err, kv.ErrCompacted) {
			break
		}
	}
	if err == nil && s.plan.History {
		err = s.dropIfBypassed(ctx, made)
	}
	if errors.Is(err, errOvertaken) {
		s.log.Info("backup dropped", "to", s.plan.To.String(), "cause", errOvertaken)
		return nil
	}
	if err != nil {
		return err
	}
	s.recordBackup(made.Time, sum.Bytes)
	s.log.Info("backup made", event.Backup, "to", s.plan.To.String(), "name", made.Name,
		"revision", int64(sum.Revision), "keys", sum.Keys, "bytes", sum.Bytes,
		"tenants", sum.Tenants.Count, "took", time.Since(started).Round(time.Millisecond))
	if err = s.writeHistory(ctx, made, sum, size); err != nil {
		err = fmt.Errorf("the backup is made, but not the history before it: %w", err)
	}
	if failed := s.writeJournal(ctx, made, omitted); failed != nil {
		failed = fmt.Errorf("the backup is made, but not the journal before it: %w", failed)
		err = errors.Join(err, failed)
	}
	s.completeHistory(ctx, made, size)
	s.made = made.Name
	if len(omitted) > 0 {
		return errors.Join(err, fmt.Errorf("the backup is made, but lacks %d of the tenants, so "+
			"old ones are kept. The first is %q: %v", len(omitted), omitted[0], firstCause))
	}
	if failed := s.removeOld(ctx, made, time.Since(started)); failed != nil {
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
	return before.History != after.History || a != nil && b != nil && a.State != kv.Primary &&
		(!before.Ready || !after.Ready || a.StartedOver != b.StartedOver)
}

// followerLagMax is how far a standby may be behind its source when it makes a backup.
const followerLagMax = 10 * time.Second

// whyOutdated says why a backup would look more current than its keys are, or returns "".
func whyOutdated(f *kv.FollowStatus) string {
	switch {
	case f == nil:
	case f.State == kv.Fenced:
		return "the cluster is fenced, so its keys are out of date"
	case f.Verdict == nil:
	case f.Verdict.Loss == nil || f.Verdict.Loss.Seconds > followerLagMax.Seconds():
		return "the cluster is behind its source, so its keys are out of date"
	}
	return ""
}

// write writes a backup as of the current revision. It begins only once that is known, so that
// the times of backups ascend with their revisions.
func (s *Scheduler) write(
	ctx context.Context, owner Owner, size int64, omit func(tenant string, cause error),
) (sum backup.Summary, made File, err error) {
	before, err := s.cluster.Status(ctx)
	if err != nil {
		return sum, made, err
	}
	now, err := versions.Retried(patient, s.cluster.Range)(ctx, kv.RangeRequest{Limit: 1})
	if err != nil {
		return sum, made, err
	}
	made = newFile(owner, before.History, s.now().Truncate(time.Second), now.Revision)
	opts := backup.Options{
		Time: made.Time, Revision: now.Revision, Hold: true, Users: s.users, Omit: omit,
		Retry: patient,
	}
	opts.Tenants, _ = s.cluster.(backup.Tenants)
	err = s.plan.create(ctx, made.Name, size, func(w io.Writer) (err error) {
		if sum, err = backup.Write(ctx, s.cluster, w, opts); err != nil {
			return err
		}
		if after, err := s.cluster.Status(ctx); err != nil || wasCopying(&before, &after) {
			return cmp.Or(err, errCopied)
		}
		// If listing fails, an extra backup is better than none.
		files, _ := s.list(ctx, owner)
		later := func(f File) bool { return f.Name > made.Name && f.Revision >= now.Revision }
		if slices.ContainsFunc(files, later) {
			return errOvertaken
		}
		return nil
	})
	return sum, made, err
}

func (s *Scheduler) users(ctx context.Context) (*auth.Tables, error) {
	return auth.ReadTables(ctx, s.cluster)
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
	age := time.Since(s.began)
	if !s.last.IsZero() && !s.inFuture(s.last) { // the clock may have been set back since
		last := s.last
		age, st.Time = s.now().Sub(last), &last
	}
	for _, begun := range []time.Time{s.last, s.futureReported, s.futureListed} {
		if s.inFuture(begun) {
			st.FutureTime = &begun
		}
	}
	st.Late = age > 2*s.plan.Every
	if st.Late {
		st.Problem = cmp.Or(st.Problem, s.outdated)
	}
	s.yield(st)
	return st
}

// Failures counts the failures since the start.
func (s *Scheduler) Failures() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures
}
