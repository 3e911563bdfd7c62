package kv

import "sync/atomic"

// Highest is an atomic high-water mark of revisions. It starts at 0.
type Highest struct{ revision atomic.Int64 }

// Get returns the highest revision so far.
func (h *Highest) Get() Revision { return Revision(h.revision.Load()) }

// Raise lifts the mark to at least rev.
func (h *Highest) Raise(rev Revision) {
	for last := h.Get(); rev > last; last = h.Get() {
		if h.revision.CompareAndSwap(int64(last), int64(rev)) {
			return
		}
	}
}

// Forget resets the mark to 0 if it still equals rev.
func (h *Highest) Forget(rev Revision) { h.revision.CompareAndSwap(int64(rev), 0) }
