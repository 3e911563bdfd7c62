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
)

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
		a.begun = true
		a.sampleAt, a.dueAt = now, now+wire.Instant(a.cfg.Retention)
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
