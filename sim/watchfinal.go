package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// lastResponses waits until all watches have delivered all events, and then until they
// have answered a request for progress.
func (c *tenant) lastResponses() {
	c.runWatchers("the last events", func(w *watcher) bool {
		for _, open := range w.open {
			if c.due(open) != 0 {
				return false
			}
		}
		return true
	})
	for _, w := range c.watchers {
		w.audience.progress()
	}
	c.runWatchers("the last progress", func(w *watcher) bool {
		if w.audience == nil || len(w.audience.asked) > 0 {
			return false
		}
		// A watch that replaced a compacted one is in no request for progress yet.
		for _, open := range w.open {
			if watermark, _ := open.reached(); watermark == 0 {
				w.audience.progress()
				return false
			}
		}
		return true
	})
	for _, w := range c.watchers {
		for _, open := range w.open {
			open.Open = true
		}
	}
}

// runWatchers runs the cluster until done holds for all watchers. Each delivery gets a round trip
// on top, since a node without a replica polls the history a few events at a time.
func (c *tenant) runWatchers(what string, done func(*watcher) bool) {
	limit := c.cfg.stretch(15 * time.Second)
	for end, had := c.now+Time(limit), c.delivered(); ; c.runFor(20 * time.Millisecond) {
		if has := c.delivered(); has > had {
			end, had = end+Time(c.cfg.Distance.RoundTrip), has
		}
		var late strings.Builder
		for _, w := range c.watchers {
			if w.audience == nil || !done(w) {
				late.WriteString(w.status())
			}
		}
		switch {
		case late.String() == "":
			return
		case c.now >= end:
			c.failf("waited %v in vain for %s:%s", limit, what, late.String())
		}
	}
}

// delivered returns a number that rises whenever a watch delivers an event.
func (c *tenant) delivered() (sum kv.Revision) {
	for _, w := range c.watchers {
		for _, open := range w.open {
			_, last := open.reached()
			sum += last
		}
	}
	return sum
}

// status describes a watcher, for a failure's text.
func (w *watcher) status() string {
	text := fmt.Sprintf("\nwatcher %d", w.id)
	if w.audience == nil {
		return text + " has no stream"
	}
	text += fmt.Sprintf(" at %v, %d questions", w.audience.hub.node.id, len(w.audience.asked))
	for _, open := range w.open {
		watermark, last := open.reached()
		text += fmt.Sprintf("; watch %d of %v from %v has %v, last %v, misses %v", open.ID,
			open.Request.Range, open.Request.From, watermark, last, w.c.due(open))
	}
	return text
}

// due returns the revision of a put that a watch should have delivered and has not, 0
// if there is none. Only simple puts count.
func (c *tenant) due(w *Watching) kv.Revision {
	_, last := w.reached()
	for _, op := range c.history.Ops {
		past := w.Begun == 0 || w.Request.From == 0 && op.Begin < w.Begun
		if past || op.Outcome() != Done || op.Txn == nil || len(op.Txn.Compares) > 0 ||
			len(op.Txn.Success) != 1 {
			continue
		}
		put, rev := op.Txn.Success[0].Put, op.Revision()
		if put != nil && rev > last && rev >= w.Request.From && !w.Request.NoPut &&
			w.Request.Contains(put.Key) {
			return rev
		}
	}
	return 0
}
