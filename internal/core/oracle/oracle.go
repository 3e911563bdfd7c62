// Package oracle assigns revisions.
//
// Oracle is the counter, on the leader of the system shard. It is used when there are
// several user shards; a single shard assigns revisions in its own log. The oracle never
// assigns a revision twice, even after a crash: it stays at or below a high-water mark in
// the system shard's log, and commits a higher mark before going further. Client batches
// the revision requests of a worker's shards and reads.
//
// Both are pure state machines without clock or I/O. Package control runs the Oracle,
// and confirms that its replica still leads before it answers. Package worker has the
// Client.
//
// Invariants:
//
//  1. last <= mark while serving; a revision above mark is never assigned.
//  2. In a new term, all assigned revisions are above the mark of earlier terms.
//  3. After Release no revision is assigned in the same term.
package oracle

import (
	"cmp"

	"github.com/miruvor/miruvor/internal/kv"
)

// Window is how far the mark runs ahead, in revisions. A crash of the leader skips what
// is left of it, so it begins small and grows with the load. The zero value stands for
// 1,000 to 1,000,000.
type Window struct {
	First, Max kv.Revision
}

// orDefault returns the window, or the default for the zero value.
func (w Window) orDefault() Window {
	return Window{First: cmp.Or(w.First, 1_000), Max: cmp.Or(w.Max, 1_000_000)}
}

// Oracle is the counter. Its zero value is stopped, and assigns nothing.
type Oracle struct {
	// Window is set before the first term.
	Window Window
	// leading is true between Start and Stop, serving once the first mark
	// of the term is committed.
	leading, serving, released bool
	// last is the last assigned revision, mark the committed mark: last <= mark.
	last, mark kv.Revision
	// proposed is a mark that is proposed but not applied, 0 if there is none.
	proposed kv.Revision
	window   kv.Revision
}

// Start begins a term. mark is the last one in the log. The returned mark must be
// committed in this term before any revision is assigned.
func (o *Oracle) Start(mark kv.Revision) kv.Revision {
	first := o.Window.orDefault().First
	*o = Oracle{Window: o.Window, leading: true, last: mark, mark: mark, window: first}
	o.proposed = mark + o.window
	return o.proposed
}

// StartFenced begins a term that needs no revisions for now. It serves at once, and leaves the mark
// as it is until Extend.
func (o *Oracle) StartFenced(mark kv.Revision) {
	o.Start(mark)
	o.proposed, o.serving = 0, true
}

// Shrink gives up the rest of the window, so that a successor has the same last revision. logged is
// the mark in the log. It returns the mark to commit, or false if none is needed now.
func (o *Oracle) Shrink(logged kv.Revision) (mark kv.Revision, ok bool) {
	if !o.serving || o.proposed != 0 || logged == o.last {
		return 0, false
	}
	o.mark, o.proposed = o.last, o.last
	return o.last, true
}

// IsShrunk reports whether a successor will have the same last revision.
func (o *Oracle) IsShrunk(logged kv.Revision) bool { return o.proposed == 0 && logged == o.last }

// Stop ends the term, if one was begun.
func (o *Oracle) Stop() { *o = Oracle{Window: o.Window} }

// Committed tells the oracle that a mark proposed in this term is applied.
func (o *Oracle) Committed(mark kv.Revision) {
	if !o.leading {
		return
	}
	if mark == o.proposed {
		o.proposed = 0
	}
	o.mark = max(o.mark, mark)
	o.serving = !o.released
}

// Serving reports whether Take may succeed.
func (o *Oracle) Serving() bool { return o.serving }

// Last returns the last assigned revision. It is meaningful while Serving.
func (o *Oracle) Last() kv.Revision { return o.last }

// Take assigns count revisions from base on; base-1 is the last one assigned before. It
// fails while not Serving, or if it would pass the mark: then Extend returns a higher
// one, and the caller tries again later.
func (o *Oracle) Take(count kv.Revision) (base kv.Revision, ok bool) {
	if !o.serving || o.last+count > o.mark {
		return 0, false
	}
	base = o.last + 1
	o.last += count
	return base, true
}

// Extend returns the next mark to commit, once less than half a window is left after the
// waiting requests. It returns false while a mark is proposed. The window doubles each
// time, so that a busy oracle needs few marks.
func (o *Oracle) Extend(need kv.Revision) (mark kv.Revision, ok bool) {
	if !o.serving || o.proposed != 0 {
		return 0, false
	}
	if o.mark-o.last-need >= o.window/2 {
		return 0, false
	}
	o.window = min(o.window*2, o.Window.orDefault().Max)
	o.proposed = o.last + need + o.window
	return o.proposed, true
}

// Dropped tells the oracle that the proposal of the last mark from Start, Extend or
// Release was dropped, so that it can be proposed again.
func (o *Oracle) Dropped() { o.proposed = 0 }

// Retry returns the first mark of the term again if it was Dropped.
func (o *Oracle) Retry() (mark kv.Revision, ok bool) {
	if !o.leading || o.serving || o.released || o.proposed != 0 {
		return 0, false
	}
	o.proposed = o.mark + o.window
	return o.proposed, true
}

// Release stops assigning revisions for this term. It returns the exact mark to commit,
// so that a successor continues without a gap, or false if the term was not serving.
func (o *Oracle) Release() (mark kv.Revision, ok bool) {
	if !o.serving {
		return 0, false
	}
	o.serving, o.released = false, true
	o.proposed = o.last
	return o.last, true
}
