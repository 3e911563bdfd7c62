package pebble

import (
	"bytes"
	"cmp"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// durable tracks whether the memtables have data, so that an unnecessary flush costs
// nothing.
type durable struct {
	// begun and ended count commits, before and after they are applied.
	begun, ended atomic.Uint64
	// unflushed is roughly the size of the commits that no flush has taken, flushing the size of
	// those that one writes.
	unflushed, flushing atomic.Int64
	// asked is set from when a commit has asked for an early flush until a flush ends.
	asked atomic.Bool

	mu sync.Mutex // held through a flush
	// flushed is what begun was before the last flush, if every commit had
	// ended then: all of these are in sstables.
	flushed uint64
}

// flushBegins and flushEnds are called alternately by Pebble. A flush may begin late, and leaves
// out what the next memtable has got since.
func (d *durable) flushBegins(info pebble.FlushInfo) {
	d.flushing.Store(min(d.unflushed.Load(), int64(info.InputBytes)))
	d.unflushed.Add(-d.flushing.Load())
}

func (d *durable) flushEnds() {
	d.flushing.Store(0)
	d.asked.Store(false)
}

// bytes is roughly the size of the commits that are in no sstable.
func (d *durable) bytes() uint64 { return uint64(d.unflushed.Load() + d.flushing.Load()) }

// commit commits and closes b without waiting for the disk.
func (e *Engine) commit(b *pebble.Batch) error {
	e.durable.begun.Add(1)
	bytes := e.durable.unflushed.Add(int64(b.Len()))
	records := e.events.borders.records.Add(int64(b.Count()))
	err := b.Commit(pebble.NoSync)
	e.durable.ended.Add(1)
	if err == nil && e.events.sizing.isFlushDue(records, bytes) && !e.durable.asked.Swap(true) {
		_, err = e.db.AsyncFlush()
	}
	return wrap(errors.Join(err, b.Close()), "commit")
}

// Flush implements engine.Engine: it writes the memtables to sstables. It
// takes about 10 ms when they hold little and a few 100 ms when they are
// full; calls that wait for one another share their work. A flush that fails is final,
// and so is its error.
func (e *Engine) Flush() error {
	d := &e.durable
	d.mu.Lock()
	defer d.mu.Unlock()
	// Counted in this order, equal numbers mean that no commit was under way.
	ended := d.ended.Load()
	begun := d.begun.Load()
	if begun == d.flushed {
		return nil
	}
	if err := e.flush(); err != nil {
		return err
	}
	if begun == ended {
		d.flushed = begun
	}
	return nil
}

// flush is Pebble's, which would wait for ever once flushes fail.
func (e *Engine) flush() error {
	broken := e.events.broken
	var flushed <-chan struct{}
	if err := broken.unless(func() (err error) {
		flushed, err = e.db.AsyncFlush()
		return wrap(err, "flush")
	}); err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case <-broken.happened:
		return broken.err
	}
}

// DurableGet implements engine.Engine: it reads sstables alone.
func (e *Engine) DurableGet(key []byte) ([]byte, error) {
	it, err := e.db.NewIter(&pebble.IterOptions{OnlyReadGuaranteedDurable: true})
	if err != nil {
		return nil, wrapKey(err, "durable get", key)
	}
	found := it.SeekGE(align(key)) && bytes.Equal(it.Key(), key)
	_, value, err := copyAndClose(it, found)
	return value, wrapKey(e.events.valueDamage(err), "durable get", key)
}

// brokenCloseMax bounds how long a broken engine is closed: a commit that waits for room
// in the memtables keeps it open for ever.
const brokenCloseMax = 2 * time.Second

// Close implements engine.Engine. It flushes, so that the next Open has nothing to
// replay. If the flush fails, it returns the error at once, and closes as much as
// possible.
func (e *Engine) Close() error {
	var err error
	if !e.options.ReadOnly {
		err = e.Flush()
	}
	e.events.closing.Store(true)
	e.events.retries.end()
	closed := make(chan error, 1)
	go func() {
		e.scheduler.Unregister() // first: Pebble panics if it begins a cancelled compaction
		e.reclaimer.Close()
		e.closingSnapshots.Wait()
		closed <- errors.Join(e.db.Close(), e.noting.close())
	}()
	var late <-chan time.Time
	if e.events.broken.reason() != nil {
		late = time.After(brokenCloseMax)
	}
	select {
	case err2 := <-closed:
		if err == nil {
			err = wrap(err2, "close")
		}
	case <-e.events.stuck.happened:
		err = cmp.Or(err, wrap(e.events.stuck.err, "close"))
	case <-late:
	}
	return err
}
