package replica

import (
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// sweep has the progress of deleting compacted versions. Each replica sweeps by itself,
// without the log. Losing the progress does no harm: versions that are left still have their
// history entries.
type sweep struct {
	// floor is the floor of the current or last sweep. since is the floor of the previous sweep, 0
	// as long as an earlier process, or the sender of a snapshot, may have swept further: up to
	// found, the compaction floor in the loaded state.
	floor, since, found kv.Revision
	sweeper             mvcc.Sweeper
	busy                bool
	// awaited is set while writes wait for the room that it makes in a tenant.
	awaited bool
	// versionBytes and historyBytes were deleted by the current sweep.
	versionBytes, historyBytes int64
	// caughtUp is the number of the shard's writes for which entries were swept, see IsUrgent.
	caughtUp int64
	// versions and bytes were deleted since the replica was opened.
	versions, bytes int64
	holds           holds
}

// sweepEntriesMax is how many history entries one part sweeps, which takes about a
// millisecond if they have different keys.
const sweepEntriesMax = 64

// Under load a sweep makes a progress of sweepLead for each sweepLead-1 entries that are written.
// That includes reading them, and leaves enough for a backlog to shrink.
const sweepLead = 4

// sweepLimit returns the revision up to which the sweep may delete: no writes can
// follow at or below it, and no reads run there.
func (c *Compaction) sweepLimit() kv.Revision {
	limit := min(c.state.compacted, c.closed.upTo, c.locks.lowest(), c.sweep.holds.lowest())
	for _, rd := range c.reads.running {
		limit = min(limit, rd.at)
	}
	return limit
}

// Sweep deletes some of the compacted versions, and then measures a tenant. It may hold about
// windowBytes of memory until the next call. It reports whether there was anything to do.
func (c *Compaction) Sweep(windowBytes int) bool {
	s := &c.sweep
	if c.role.installing > 0 || c.state.desc.Split != nil || c.splits.cleaning.on ||
		c.reshaping.converting || c.state.desc.HasGiven() {
		return false
	}
	limit := c.sweepLimit()
	switch {
	case !s.busy && c.measureSize():
		return true
	case s.busy && limit < s.floor, !s.busy && limit <= s.floor:
		s.awaited = false
		return false
	case !s.busy:
		s.floor, s.busy, s.caughtUp = limit, true, c.written
	}
	b := c.cfg.Engine.NewBatch()
	done, err := s.sweeper.Step(c.cfg.Engine, b, mvcc.SweepPart{
		Shard: c.cfg.Shard, Keys: c.state.desc.Range(), Floor: s.floor, Since: s.since,
		WorkMax: sweepEntriesMax, WindowBytes: windowBytes, LongWindow: c.cfg.Bounds.PartKeysMax,
	})
	if err == nil {
		err = b.Commit()
	}
	if err != nil {
		c.broken(c.state.applied.Index, "sweep up to %v: %v", s.floor, err)
	}
	s.busy = !done.Done
	c.noteEffort(done.Work, sweepEntriesMax)
	s.caughtUp += int64(done.Progress - done.Progress/sweepLead)
	s.versions += int64(done.Versions)
	s.bytes += done.VersionBytes + done.HistoryBytes
	s.versionBytes += done.VersionBytes
	s.historyBytes += done.HistoryBytes
	if done.Done {
		if s.floor >= s.found {
			s.since = s.floor
		}
		c.reclaim()
		c.invalidateSize()
	}
	return true
}

// WindowBytes returns how much memory the sweep holds.
func (c *Compaction) WindowBytes() int { return c.sweep.sweeper.WindowBytes() }

// IsUrgent reports whether writes wait for the sweep, or it has deleted too few entries beside
// those that were written meanwhile. If it always had, old versions would pile up.
func (c *Compaction) IsUrgent() bool {
	return c.sweep.awaited || c.sweep.busy && c.sweep.caughtUp < c.written
}

// intactFrom returns the lowest revision at which no version is deleted yet.
func (s *sweep) intactFrom() kv.Revision { return max(s.floor, s.found) }

// ended returns the floor of the last completed sweep.
func (s *sweep) ended() kv.Revision {
	if s.busy {
		return s.since
	}
	return s.floor
}

// reclaim asks the engine to free the space that the sweep deleted.
func (c *Compaction) reclaim() {
	s := &c.sweep
	versions := keyspace.VersionSpan(c.state.desc.Range())
	history := keyspace.HistorySpan(c.cfg.Shard, 0, 0)
	c.cfg.Engine.Reclaim(engine.Span(versions), s.versionBytes)
	c.cfg.Engine.Reclaim(engine.Span(history), s.historyBytes)
	s.versionBytes, s.historyBytes = 0, 0
}

// reclaimAll asks the engine to free the space of a span, of which much is deleted.
func reclaimAll(e engine.Engine, span keyspace.Span) {
	if bytes, err := e.SpanBytes(engine.Span(span)); err == nil { // reads report damage
		e.Reclaim(engine.Span(span), int64(bytes))
	}
}

// load restarts the sweep: the loaded state may have another compaction floor.
func (c *Compaction) load() error {
	c.sweep.restart(c.state.compacted)
	return nil
}

// restart drops the progress, because the shard's state was replaced.
func (s *sweep) restart(compacted kv.Revision) {
	s.floor, s.since, s.found, s.sweeper, s.busy = 0, 0, compacted, mvcc.Sweeper{}, false
}
