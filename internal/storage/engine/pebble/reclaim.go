package pebble

import (
	"bytes"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/miruvor/miruvor/internal/pace"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Spans with much deleted data are compacted a slice at a time: see engine.Deletions. That leaves
// long values in their blob files, each of which is deleted when no key refers to it. If the others
// still have much garbage, the span's values are written again. That is the last resort: it takes
// long, and frees space only near its end.
const (
	reclaimSliceBytes = 32 << 20
	// leftoversPause is the time from the last deletions to a check for garbage in blob
	// files. It doubles after each time that the check had to rewrite them all.
	leftoversPause    = time.Minute
	leftoversPauseMax = time.Hour
	// leftoversDelayMax bounds how long further deletions postpone the check. With many tenants,
	// there is always one that compacts.
	leftoversDelayMax = 10 * time.Minute
	// tenantPart replaces engine.ReclaimPart after a tenant is deleted. Few tenants have that much
	// of a node's data, and their values share files with those of all others.
	tenantPart = 32
)

// reclaimer compacts in the background. Its goroutine begins with the first
// deletions and ends with the engine.
type reclaimer struct {
	*engine.Background
	wake     chan struct{}
	running  atomic.Bool
	pressure func() pace.Pressure
	// sliceBytes of disk space are compacted in one go.
	sliceBytes uint64
	// movesValues is set while compactions are to write long values again.
	movesValues atomic.Bool
	// rewriting is held during the compaction of a slice.
	rewriting sync.Mutex
	deletions engine.Deletions
	// unflushed is how much was deleted since the reclaimer's last flush.
	unflushed atomic.Int64
}

func newReclaimer(pressure func() pace.Pressure) *reclaimer {
	return &reclaimer{
		Background: engine.NewBackground(), wake: make(chan struct{}, 1),
		sliceBytes: reclaimSliceBytes, pressure: pressure,
	}
}

// separation decides which values a new compaction moves to blob files. Pebble could
// also rewrite single blob files, but would panic if one is damaged.
func (r *reclaimer) separation() pebble.ValueSeparationPolicy {
	policy := pebble.ValueSeparationPolicy{
		Enabled: true, MinimumSize: engine.ApartBytes, MaxBlobReferenceDepth: blobDepthMax,
		TargetGarbageRatio: 1, // never
	}
	if r.movesValues.Load() {
		policy.MaxBlobReferenceDepth = 0 // so that values leave their files
	}
	return policy
}

// Reclaim implements engine.Engine.
func (e *Engine) Reclaim(span engine.Span, deleted int64) {
	r := e.reclaimer
	if e.options.ReadOnly || deleted <= 0 {
		return
	}
	r.deletions.Add(span, deleted)
	r.unflushed.Add(deleted)
	e.startReclaimer()
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// ReclaimAll implements engine.Engine.
func (e *Engine) ReclaimAll() error {
	if e.options.ReadOnly {
		return nil
	}
	return e.reclaimer.Do(func() error {
		err := e.compact(engine.Everything, false)
		if err != nil || unreferencedBytes(e.db.Metrics()) == 0 {
			return err
		}
		return e.compact(engine.Everything, true)
	})
}

// startReclaimer starts the reclaimer, unless it runs. It also looks for garbage in blob files from
// time to time.
func (e *Engine) startReclaimer() {
	if r := e.reclaimer; !r.running.Swap(true) {
		r.Go(e.runReclaimer)
	}
}

// reclaimLeftovers starts the reclaimer if an earlier process was ended before it had given all
// space back.
func (e *Engine) reclaimLeftovers() {
	if e.hasLeftovers() {
		e.startReclaimer()
	}
}

// hasLeftovers reports whether much of the space is garbage in blob files. It remains from an
// earlier process, from errors, and from deleted spans whose values shared files with
// other spans.
func (e *Engine) hasLeftovers() bool { return e.hasGarbage(engine.ReclaimPart) }

// hasGarbage reports whether 1/part of the space is garbage in blob files.
func (e *Engine) hasGarbage(part uint64) bool {
	m := e.db.Metrics()
	idle, all := unreferencedBytes(m), m.BlobFiles.LiveSize+uint64(m.Total().TablesSize)
	return idle >= engine.ReclaimBytesMin && idle >= all/part
}

func (e *Engine) runReclaimer() {
	r := e.reclaimer
	var latest <-chan time.Time // nil without deletions since the last check
	for pause := leftoversPause; ; {
		select {
		case <-r.Ctx.Done():
			return
		case <-r.wake:
			if pause = leftoversPause; latest == nil {
				latest = time.After(leftoversDelayMax)
			}
			e.reclaimDue()
			continue
		case <-time.After(pause):
		case <-latest:
		}
		if latest = nil; e.hasLeftovers() {
			pause = min(2*pause, leftoversPauseMax)
			e.reclaim(engine.Everything, engine.ReclaimPart)
		}
	}
}

// reclaimDue reclaims the spans with enough deleted data.
func (e *Engine) reclaimDue() {
	e.flushDeletions()
	tenantGone := false
	for span, ok := e.reclaimer.next(e); ok; span, ok = e.reclaimer.next(e) {
		e.reclaim(span, engine.ReclaimPart)
		tenantGone = tenantGone || e.isEmptyTenant(span)
	}
	if tenantGone && e.hasGarbage(tenantPart) && e.hasRoomToMoveValues() {
		e.reclaim(engine.Everything, tenantPart)
	}
}

// isEmptyTenant reports whether a span is for a tenant's versions (see package keyspace), and
// has none.
func (e *Engine) isEmptyTenant(span engine.Span) bool {
	if !bytes.HasPrefix(span.Start, []byte{versionSpace, 0, 0}) {
		return false
	}
	bounds := &pebble.IterOptions{LowerBound: align(span.Start), UpperBound: align(span.End)}
	it, err := e.db.NewIter(bounds)
	if err != nil {
		return false
	}
	hasKeys := it.First()
	return it.Close() == nil && !hasKeys
}

// hasRoomToMoveValues reports whether a second copy of all long values would leave half of the
// free space. A file system in memory does not tell that.
func (e *Engine) hasRoomToMoveValues() bool {
	disk, err := e.options.FS.GetDiskUsage(e.dir)
	return err != nil || e.db.Metrics().BlobFiles.LiveSize < disk.AvailBytes/2
}

// flushDeletions makes many deletions count as garbage: Pebble estimates that only for tables.
func (e *Engine) flushDeletions() {
	if r := e.reclaimer; r.unflushed.Load() >= engine.ReclaimBytesMin {
		r.unflushed.Store(0)
		_ = e.Flush() // OnFailure reports it
	}
}

// reclaim frees the space of a span's deleted data. It first brings all keys to the lowest
// level. That may be enough, and otherwise each value is written once instead of on every level.
// part is as for hasGarbage.
func (e *Engine) reclaim(span engine.Span, part uint64) {
	err := e.compact(span, false)
	if err == nil && e.hasGarbage(part) {
		err = e.compact(span, true)
	}
	switch {
	case err == nil:
		e.events.counts.reclaims.Add(1)
	case e.reclaimer.Ctx.Err() == nil:
		e.events.notices.say(slog.LevelWarn,
			"the space of deleted keys can't be given back yet", "err", err)
	}
}

// next removes and returns a span with enough deleted data.
func (r *reclaimer) next(e *Engine) (span engine.Span, ok bool) {
	s, ok := r.deletions.Due(e.SpanBytes)
	if !ok || r.Ctx.Err() != nil {
		return engine.Span{}, false
	}
	r.deletions.Add(s.Span, -s.Bytes)
	return s.Span, true
}

// compact compacts a span, and pauses after each slice, so that others get the disk. With
// values, it also writes the long values again.
func (e *Engine) compact(span engine.Span, values bool) error {
	bounds, err := e.slices(span)
	if err != nil {
		return err
	}
	for i := range len(bounds) - 1 {
		began := time.Now()
		if err := e.rewrite(bounds[i], bounds[i+1], values); err != nil {
			return err
		}
		if !e.pause(time.Since(began)) {
			return e.reclaimer.Ctx.Err()
		}
	}
	return nil
}

// pause waits until the work on a slice was only its share of the time. It returns false if the
// engine is being closed.
func (e *Engine) pause(work time.Duration) bool {
	r := e.reclaimer
	for ended := time.Now(); r.Ctx.Err() == nil; {
		priority := pace.Low
		if _, behind := r.deletions.Due(e.SpanBytes); behind {
			priority = pace.High
		}
		left := priority.Cost(work, r.pressure()) - work - time.Since(ended)
		if left <= 0 {
			return true
		}
		select {
		case <-r.Ctx.Done():
		case <-time.After(min(left, work)): // the pressure may have fallen by then
		}
	}
	return false
}

// rewrite compacts all tables of a range, and perhaps their values. Pebble skips tables
// of the lowest level if nothing above overlaps them, even if their blob files have
// much garbage. So this first writes something that overlaps: a deletion of range keys,
// of which there are none.
func (e *Engine) rewrite(start, end []byte, values bool) error {
	if err := e.db.RangeKeyDelete(start, end, pebble.NoSync); err != nil {
		return err
	}
	e.reclaimer.rewriting.Lock()
	defer e.reclaimer.rewriting.Unlock()
	e.reclaimer.movesValues.Store(values)
	defer e.reclaimer.movesValues.Store(false)
	return e.db.Compact(e.reclaimer.Ctx, start, end, false)
}

// slices are the bounds of the parts that a span is compacted in, ascending.
func (e *Engine) slices(span engine.Span) ([][]byte, error) {
	bounds := [][]byte{align(span.Start)}
	levels, err := e.db.SSTables()
	if err != nil {
		return nil, err
	}
	size := uint64(0)
	for _, t := range levels[len(levels)-1] {
		start := t.Smallest.UserKey
		start = start[:split(start)]
		if size >= e.reclaimer.sliceBytes && bytes.Compare(start, bounds[len(bounds)-1]) > 0 &&
			bytes.Compare(start, span.End) < 0 {
			bounds, size = append(bounds, start), 0
		}
		if bytes.Compare(t.Largest.UserKey, span.Start) < 0 {
			continue
		}
		used, err := e.db.EstimateDiskUsage(start, t.Largest.UserKey) // with values in blob files
		if err != nil {
			return nil, err
		}
		size += used
	}
	return append(bounds, align(span.End)), nil
}
