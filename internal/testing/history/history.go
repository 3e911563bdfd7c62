package history

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// History collects calls and watches. It may be used from any goroutine.
type History struct {
	// LeaseSlack is how much too early a lease may end, in percent of its time to live,
	// because clocks are inexact.
	LeaseSlack int
	// Contiguous says that no revision may be skipped.
	Contiguous bool

	clock func() time.Duration
	// seen is the highest revision of any answer.
	seen atomic.Int64
	// kept counts the answered keep-alives.
	kept atomic.Int64

	mu        sync.Mutex
	calls     []*Call
	compacts  []*Call
	watches   []*Watch
	witnesses []*Watch
}

// New returns a history that begins now.
func New() *History {
	begin := time.Now()
	return NewWithClock(func() time.Duration { return time.Since(begin) })
}

// NewWithClock returns a history in a simulator's time.
func NewWithClock(now func() time.Duration) *History { return &History{clock: now} }

// Now returns the time since the start.
func (h *History) Now() time.Duration { return h.clock() }

// Record adds a call that has ended.
func (h *History) Record(c *Call) {
	h.Saw(c.Revision)
	if c.Kind == KeepAlive && c.Outcome == Answered {
		h.kept.Add(1)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if c.Kind == Compact {
		h.compacts = append(h.compacts, c)
		return
	}
	h.calls = append(h.calls, c)
}

// Saw notes that a client or a watch got a revision.
func (h *History) Saw(rev int64) {
	for at := h.seen.Load(); at < rev && !h.seen.CompareAndSwap(at, rev); at = h.seen.Load() {
	}
}

// Seen returns the highest revision that any client or watch got.
func (h *History) Seen() int64 { return h.seen.Load() }

// Kept returns the number of answered keep-alives.
func (h *History) Kept() int64 { return h.kept.Load() }

// Watching adds a watch that begins now, and returns it.
func (h *History) Watching(w *Watch) *Watch {
	w.Begin = h.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.watches = append(h.watches, w)
	return w
}

// Witness adds a watch of everything from the first revision on. The events of the
// witness that gets furthest define what has happened.
func (h *History) Witness(node int) *Watch {
	w := h.Watching(&Watch{Node: node, Start: 1, PrevKV: true, From: "\x00", To: "\x00"})
	h.mu.Lock()
	defer h.mu.Unlock()
	h.witnesses = append(h.witnesses, w)
	return w
}

// Witnesses returns the witnesses. The caller owns the slice.
func (h *History) Witnesses() []*Watch {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]*Watch(nil), h.witnesses...)
}

// Calls returns all calls except compactions. They must not be modified.
func (h *History) Calls() []*Call {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.calls
}

// Gaps returns a problem for each place at which revisions were skipped, by the first witness.
func (h *History) Gaps() (gaps []*Problem) {
	last := int64(1)
	for e, at := range h.Witnesses()[0].events() {
		if e.Mod > last+1 {
			text := fmt.Sprintf("revision %d follows %d", e.Mod, last)
			gaps = append(gaps, &Problem{At: at, Text: text})
		}
		last = e.Mod
	}
	return gaps
}
