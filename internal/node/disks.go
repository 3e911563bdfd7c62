package node

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/sched"
)

// disks measures the disks of the log and the engine for the monitor.
type disks struct {
	log, engine disk
	// watched stops the checks of the engine's files.
	watched io.Closer
}

// disk has the measurements of one disk.
type disk struct {
	// slow counts the rounds of the monitor in which a write had taken over a second.
	slow atomic.Int64
	// used is true if a write has proved the disk since the last call of prove.
	used atomic.Bool
	// unwritable is the error of the last proof, if the one before has failed too.
	unwritable atomic.Pointer[string]

	mu sync.Mutex // guards the fields below
	// provingSince is the start of the current proof, zero if there is none. took is the duration
	// of the last one, until it is measured.
	provingSince time.Time
	took         time.Duration
	// stalled is the age that a running operation had at stalledAt.
	stalled   time.Duration
	stalledAt time.Time
}

// stallReportGap is more than the time between two of Pebble's reports of a running operation.
const stallReportGap = 2500 * time.Millisecond

// watchEngine wraps the engine's file system, to learn of operations that stall.
func (d *disks) watchEngine(files vfs.FS) vfs.FS {
	files, d.watched = vfs.WithDiskHealthChecks(files, health.StallMin, nil, d.engine.noteStall)
	return files
}

func (d *disks) close() error {
	if d.watched == nil {
		return nil
	}
	return d.watched.Close()
}

func (d *disk) noteStall(op vfs.DiskSlowInfo) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if op.Duration > d.stalled || time.Since(d.stalledAt) >= stallReportGap {
		d.stalled, d.stalledAt = op.Duration, time.Now()
	}
}

// prove measures a small write, unless the disk is in use anyway.
func (d *disk) prove(write func() error) error {
	if d.used.Swap(false) {
		return nil
	}
	d.mu.Lock()
	d.provingSince = time.Now()
	d.mu.Unlock()
	err := write()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.took, d.provingSince = time.Since(d.provingSince), time.Time{}
	return err
}

// measure adds the proofs and stalls to the other writes of a round.
func (d *disk) measure(w health.Writes) health.Writes {
	d.mu.Lock()
	defer d.mu.Unlock()
	if w.Mean > 0 {
		d.used.Store(true)
	}
	w.Mean, w.Longest, d.took = max(w.Mean, d.took), max(w.Longest, d.took), 0
	if !d.provingSince.IsZero() {
		w.Waiting = max(w.Waiting, time.Since(d.provingSince))
	}
	if time.Since(d.stalledAt) < stallReportGap {
		w.Waiting = max(w.Waiting, d.stalled)
	}
	if max(w.Waiting, w.Longest) > health.StallMin {
		d.slow.Add(1)
	}
	return w
}

// unwritable returns health.Facts.Unwritable.
func (d *disks) unwritable() string {
	return *cmp.Or(d.log.unwritable.Load(), d.engine.unwritable.Load(), new(""))
}

// proveDisk writes to the first of some folders of the directory now and then, and creates a file
// in each in turn, until the node stops. A disk that has failed stops the node. Any other error may
// be mended while it runs.
func (r *resources) proveDisk(d *disk, folders ...string) {
	part, turn := folders[0], 0
	durable := part != datadir.LogDir || r.cfg.Durability != DurabilityOS
	for hasFailed := false; sched.AwaitBeat(r.stopping, health.ProofInterval); {
		err := d.prove(func() error { return r.dir.CheckWritable(part, durable) })
		if err == nil {
			err = r.dir.CheckCreates(folders[turn])
		}
		switch {
		case errors.Is(err, syscall.EROFS), errors.Is(err, syscall.EIO):
			r.fail(fmt.Errorf("data: %w", err))
		case err == nil:
			d.unwritable.Store(nil)
			turn = (turn + 1) % len(folders)
		case hasFailed: // a single error may be a moment with too many open files
			d.unwritable.Store(new(brief(err)))
		}
		hasFailed = err != nil
	}
}
