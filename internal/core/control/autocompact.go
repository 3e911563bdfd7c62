package control

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// AutoCompaction configures automatic compaction. The zero value turns it off. Both
// modes work as in etcd ("Maintenance: auto compaction", etcd.io/docs).
type AutoCompaction struct {
	// Retention, if not 0, is how long to keep history: every hour, or every Retention
	// if that is less, the cluster compacts at its revision from Retention ago.
	Retention time.Duration
	// Revisions, if not 0, is how many revisions to keep, checked every five minutes.
	Revisions int64
}

const (
	// autoPeriodMax is the longest time between two compactions by Retention.
	autoPeriodMax = time.Hour
	// autoTries is the number of samples in that time, and of tries for a failed
	// compaction.
	autoTries = 10
	// revisionPeriod is the time between two compactions by Revisions.
	revisionPeriod = 5 * time.Minute
	// firstPause is the time from an election to the first compaction. It lets watches resume, and
	// is so short that no series of restarts prevents all compactions.
	firstPause = 3 * time.Second
)

// Past returns the last revision that was certainly written so long ago, or 0 if that is unknown.
type Past func(age time.Duration) kv.Revision

// autoCompactor decides when to compact. Every replica of the system shard has one, so
// that a new leader has the samples; only the leader acts on it.
type autoCompactor struct {
	cfg AutoCompaction
	// samples has the cluster's revisions over time, the oldest first: one at least
	// Retention old, and all later ones.
	samples []revisionSample
	// sampleAt is the time of the next sample, dueAt of the next compaction.
	sampleAt, dueAt wire.Instant
	begun           bool
	// term is the last one in which the replica has led. knowsPast is set by recall.
	term      uint64
	knowsPast bool
}

type revisionSample struct {
	at  wire.Instant
	rev kv.Revision
}

// period is the time between two compactions.
func (a *autoCompactor) period() time.Duration {
	if a.cfg.Retention == 0 {
		return revisionPeriod
	}
	return min(a.cfg.Retention, autoPeriodMax)
}

// pause is the time between two samples.
func (a *autoCompactor) pause() time.Duration {
	if a.cfg.Retention == 0 {
		return revisionPeriod
	}
	return a.period() / autoTries
}

// look takes the last assigned revision, and returns the revision to compact at if a
// compaction is due.
func (a *autoCompactor) look(now wire.Instant, last kv.Revision) (rev kv.Revision, ok bool) {
	if a.cfg == (AutoCompaction{}) {
		return 0, false
	}
	if !a.begun {
		a.begun, a.dueAt = true, now+wire.Instant(a.cfg.Retention)
	}
	if now < a.sampleAt {
		return 0, false
	}
	a.sampleAt = now + wire.Instant(a.pause())
	if a.cfg.Retention == 0 {
		return last - kv.Revision(a.cfg.Revisions), last > kv.Revision(a.cfg.Revisions)
	}
	a.sample(now, last)
	return a.samples[0].rev, now >= a.dueAt
}

// lead is called while the replica leads in a term.
func (a *autoCompactor) lead(now wire.Instant, term uint64) {
	if term != a.term {
		a.term, a.sampleAt = term, now+wire.Instant(min(firstPause, a.pause()))
	}
}

// wantsPast reports whether recall should come before the next look.
func (a *autoCompactor) wantsPast(now wire.Instant) bool {
	return a.cfg.Retention != 0 && !a.knowsPast && now >= a.sampleAt
}

// recall adds samples for the time before the first, when this process did not run or had no
// replica. It is called once: from then on no wall clock can shorten the history.
func (a *autoCompactor) recall(now wire.Instant, past Past) {
	var earlier []revisionSample
	for age := a.cfg.Retention; age > 0; age -= a.pause() {
		at := now - wire.Instant(age)
		if len(a.samples) > 0 && at >= a.samples[0].at {
			break
		}
		earlier = append(earlier, revisionSample{at, past(age)})
	}
	a.samples = append(earlier, a.samples...)
	a.knowsPast, a.begun, a.dueAt = true, true, now
}

// sample adds a sample, and drops samples that are no longer needed.
func (a *autoCompactor) sample(now wire.Instant, last kv.Revision) {
	a.samples = append(a.samples, revisionSample{now, last})
	old := now - wire.Instant(a.cfg.Retention)
	for len(a.samples) > 1 && a.samples[1].at <= old {
		a.samples = a.samples[1:]
	}
}

// done is called when the cluster was compacted.
func (a *autoCompactor) done(now wire.Instant) { a.dueAt = now + wire.Instant(a.period()) }
