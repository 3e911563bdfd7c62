package pebble

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// events counts and logs what Pebble reports. It is Pebble's logger too.
type events struct {
	// log is for messages that can't repeat, notices for all others.
	log     *slog.Logger
	notices *notices
	durable *durable
	borders borders
	sizing  sizing
	cuts    *cuts
	onFlush func()
	onWork  func(begins bool)
	// onFailure is called with the first failure only.
	onFailure func(error)
	// closing means that failures come from closing.
	closing atomic.Bool
	// path returns the path of a numbered file.
	path func(number uint64, suffix string) string
	// broken is set when the engine is unusable: memtables may never reach the disk.
	// stuck is set if it can't even be closed, since Pebble never releases its locks.
	broken, stuck *failure
	retries       *retries
	// flushFailed is the error of the last flush.
	flushFailed atomic.Pointer[error]
	counts      counts
}

// counts are how often something happened.
type counts struct {
	writeStalls, failures, corruptions atomic.Int64
	// reclaims are the spans that were compacted by hand.
	reclaims atomic.Int64
}

func newEvents(opts *Options, d *durable) *events {
	ev := &events{
		log: opts.Logger, notices: newNotices(opts.Logger),
		durable: d, onFlush: opts.OnFlush, onWork: opts.OnWork, onFailure: opts.OnFailure,
		broken: newFailure(), stuck: newFailure(), retries: newRetries(),
	}
	ev.sizing.memtableBytes, ev.cuts = opts.MemtableBytes, newCuts(&ev.sizing)
	if ev.onFlush == nil {
		ev.onFlush = func() {}
	}
	if ev.onWork == nil {
		ev.onWork = func(bool) {}
	}
	if ev.onFailure == nil {
		ev.onFailure = func(error) {}
	}
	return ev
}

// fail notifies the owner, and everybody who waits for a flush, that the engine is
// unusable.
func (e *events) fail(err error) {
	if e.closing.Load() || !e.broken.set(err) {
		return
	}
	e.log.Error("the storage engine has failed, so the node stops", "err", err)
	e.onFailure(err)
}

// listener returns the hooks that Pebble calls. Some are called with its
// locks held, so they only count and log.
func (e *events) listener() *pebble.EventListener {
	return &pebble.EventListener{
		BackgroundError: e.failedInBackground,
		DataCorruption: func(info pebble.DataCorruptionInfo) {
			e.damaged(tableDamage(info.Path, info.Details))
		},
		WriteStallBegin: func(info pebble.WriteStallBeginInfo) {
			e.counts.writeStalls.Add(1)
			e.notices.say(slog.LevelWarn, "writes are delayed: the disk is too slow",
				"reason", info.Reason)
		},
		WriteStallEnd: func() {
			e.notices.say(slog.LevelInfo, "writes are no longer delayed")
		},
		LowDiskSpace: func(info pebble.LowDiskSpaceInfo) {
			// Writes are refused much later, if at all: see docs/guide/disk-space.md.
			e.notices.say(slog.LevelWarn, "the disk fills up", "free_bytes", info.AvailBytes,
				"free_percent_below", info.PercentThreshold)
		},
		FlushBegin: func(info pebble.FlushInfo) {
			e.onWork(true)
			e.durable.flushBegins(info)
			e.borders.flushBegins()
			e.cuts.flushBegins(info)
		},
		FlushEnd: func(info pebble.FlushInfo) {
			e.onWork(false)
			e.durable.flushEnds()
			e.borders.flushEnds()
			e.cuts.jobEnds(info.JobID)
			e.flushFailed.Store(&info.Err)
			e.log.Debug("storage engine flushed", "bytes", info.InputBytes, "took", info.Duration)
			e.onFlush()
		},
		CompactionBegin: func(info pebble.CompactionInfo) {
			e.onWork(true)
			e.cuts.compactionBegins(info)
		},
		CompactionEnd: func(info pebble.CompactionInfo) {
			e.onWork(false)
			e.cuts.jobEnds(info.JobID)
			if info.Err == nil {
				e.retries.succeeded()
			}
		},
	}
}

// damaged is called for a file that fails its checks.
func (e *events) damaged(d Damage) {
	e.counts.corruptions.Add(1)
	e.notices.say(slog.LevelError, "the storage engine found damaged data",
		"file", d.File, "offset", d.Offset, "err", d.What)
	e.fail(d)
}

// failedInBackground is called for a failed flush or compaction, which Pebble retries
// at once. A compaction may wait for space: the tables that it reads still exist. A
// flush may not: nobody knows how long the memtables have room for new data, and the
// Raft log has it all.
func (e *events) failedInBackground(err error) {
	e.counts.failures.Add(1)
	e.retries.failed()
	err = e.valueDamage(err)
	flush := e.flushFailed.Load()
	switch {
	case flush != nil && *flush != nil && errors.Is(err, *flush):
		e.fail(wrap(err, "flush"))
	case lacksRoom(err):
		e.notices.say(slog.LevelWarn, "the disk is full: a compaction failed, "+
			"and is retried until there is space", "err", plain(err))
	default:
		e.fail(wrap(err, "background work"))
	}
}

// Infof implements pebble.Logger.
func (e *events) Infof(format string, args ...any) {
	e.log.Debug("storage engine", "text", fmt.Sprintf(format, args...))
}

// Errorf implements pebble.Logger.
func (e *events) Errorf(format string, args ...any) {
	e.notices.say(slog.LevelError, "the storage engine reports an error",
		"text", fmt.Sprintf(format, args...))
}

// Fatalf implements pebble.Logger. Pebble calls it for fatal errors, as after a failed
// sync of the manifest, and holds its locks. It must not return: later callers block
// until the process ends.
func (e *events) Fatalf(format string, args ...any) {
	err := error(fatal{text: fmt.Sprintf(format, args...), args: args})
	e.stuck.set(err)
	e.fail(err)
	select {}
}

// fatal is why Pebble can't go on.
type fatal struct {
	text string
	args []any
}

func (f fatal) Error() string { return "the storage engine can't continue: " + f.text }

// Unwrap finds the errors among what Pebble had formatted.
func (f fatal) Unwrap() (causes []error) {
	for _, arg := range f.args {
		if err, ok := arg.(error); ok {
			causes = append(causes, err)
		}
	}
	return causes
}
