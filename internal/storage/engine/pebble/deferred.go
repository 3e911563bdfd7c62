package pebble

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// deferred has the commits that Pebble does not have yet. An insert into a memtable mostly waits
// for memory, and takes far less time among thousands in the order of their keys. So short
// values gather here, and go to Pebble as one sorted batch: in the background once there are
// enough, or when somebody needs them (docs/decisions/0038).
//
//	Commit ──▶ open ──apply──▶ taken ──▶ memtable
//
// Invariants:
//
//  1. A commit is in open, in taken, or in Pebble. It leaves taken only after Pebble has it.
//  2. Pebble gets whole commits, in their order: whoever reads, flushes or commits directly
//     calls apply first, unless the filters show that a read needs none of them.
type deferred struct {
	db *pebble.DB
	// stepBytes is the size from which on the commits are applied in the background. From twice
	// as much on, committers do it.
	stepBytes int
	// off is set while the engine is behind: see Engine.mayDefer.
	off atomic.Bool
	// waiting is false only if open and taken are empty, and nothing has failed.
	waiting atomic.Bool

	// applying is held while taken has commits. Its holder owns taken, but for the filter.
	applying   sync.Mutex
	background sync.WaitGroup

	mu          sync.Mutex
	open, taken *pairs
	// stepDue tells that a goroutine is about to take open.
	stepDue bool
	// failure is the error with which commits were lost. Everything fails from then on.
	failure error
}

// stepsAMemtable is about how many steps fill a memtable. A read may have to wait for a step.
const stepsAMemtable = 16

func newDeferred(db *pebble.DB, memtableBytes uint64) *deferred {
	return &deferred{
		db: db, stepBytes: int(memtableBytes / stepsAMemtable), open: new(pairs), taken: new(pairs),
	}
}

// accepts reports whether a batch without deletions gains by being deferred. Long values would
// only be copied more often.
func (d *deferred) accepts(b *pebble.Batch) bool {
	return b.Len() < min(d.stepBytes, int(b.Count())*engine.ApartBytes)
}

// add commits a batch without deletions. The caller closes it.
func (d *deferred) add(b *pebble.Batch) error {
	full, err := d.copyIn(b)
	if err != nil || !full {
		return err
	}
	return d.apply()
}

// copyIn adds the pairs of b to open, and reports whether the background is too slow.
func (d *deferred) copyIn(b *pebble.Batch) (full bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting.Store(true)
	for r, more := b.Reader(), true; more && d.failure == nil; {
		var key, value []byte
		if _, key, value, more, d.failure = r.Next(); more {
			d.open.add(key, value)
		}
	}
	if d.open.size >= d.stepBytes && !d.stepDue {
		d.stepDue = true
		d.background.Go(func() { _ = d.apply() }) // the next commit or read returns a failure
	}
	return d.open.size >= 2*d.stepBytes, d.failure
}

// applyFor is apply before a read of one key, or of the versions of one user key.
func (d *deferred) applyFor(key []byte) error {
	if !d.waiting.Load() {
		return nil
	}
	d.mu.Lock()
	needed := d.open.mayHave(key) || d.taken.mayHave(key) || d.failure != nil
	d.mu.Unlock()
	if !needed {
		return nil
	}
	return d.apply()
}

// apply returns once Pebble has all commits that ended before the call.
func (d *deferred) apply() error {
	if !d.waiting.Load() {
		return nil
	}
	d.applying.Lock()
	defer d.applying.Unlock()
	d.mu.Lock()
	d.open, d.taken, d.stepDue = d.taken, d.open, false
	err := d.failure
	d.mu.Unlock()

	if err == nil {
		err = d.commitTaken()
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.taken.clear()
	if err != nil {
		d.failure = err
	}
	d.waiting.Store(d.open.size > 0 || d.failure != nil)
	return err
}

func (d *deferred) commitTaken() error {
	b := d.db.NewBatch(pebble.WithMaxRetainedSizeBytes(batchKeptBytes))
	for key, value := range d.taken.sorted {
		if err := b.Set(key, value, nil); err != nil {
			return errors.Join(err, b.Close())
		}
	}
	return errors.Join(b.Commit(pebble.NoSync), b.Close())
}

// close returns once nothing more goes to Pebble. What was not applied by then is lost.
func (d *deferred) close() {
	d.background.Wait()
	d.applying.Lock()
	defer d.applying.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.failure = pebble.ErrClosed
}
