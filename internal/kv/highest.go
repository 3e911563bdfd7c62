package kv

import "sync/atomic"

// Highest is the highest of some revisions, 0 before the first. It is safe for concurrent use.
type Highest struct{ revision atomic.Int64 }

// Get returns the highest revision so far.
func (h *Highest) Get() Revision { return Revision(h.revision.Load()) }

// Raise adds a revision.
func (h *Highest) Raise(rev Revision) {
	for last := h.Get(); rev > last; last = h.Get() {
		if h.revision.CompareAndSwap(int64(last), int64(rev)) {
			return
		}
	}
}

// Forget goes back to 0, unless a revision above rev was added.
func (h *Highest) Forget(rev Revision) { h.revision.CompareAndSwap(int64(rev), 0) }
