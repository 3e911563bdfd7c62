package sim

import (
	"fmt"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// Watching is a watch as its client saw it, over all streams that it was on: each
// continues where the last one stopped.
type Watching struct {
	ID      int
	Request kv.WatchRequest
	// Added and Begun are positions in the history: when the client first asked for the
	// watch, and when it began, 0 if it never did.
	Added, Begun int
	// Heard are the responses to the watch, in their order.
	Heard []Heard
	// Froms are the revisions that it was asked for from, by stream.
	Froms []kv.Revision
	// Open says that the watch went on until the end of the run.
	Open bool
	// begun says that it has begun on its last stream.
	begun bool
}

// Heard is a response: on which of the watch's streams it came, from which node, and
// when. A response with ID 0 is for all watches of the stream.
type Heard struct {
	Response kv.WatchResponse
	Order    int
	Node     kv.NodeID
	Try      int
}

// Progress is the answer to a request for progress.
type Progress struct {
	Asked, Answered int
	Revision        kv.Revision
}

func newWatching(c *tenant, req kv.WatchRequest) *Watching {
	w := &Watching{ID: len(c.history.Watchings) + 1, Request: req}
	c.history.Watchings = append(c.history.Watchings, w)
	return w
}

// asks notes that the client asks for the watch on the next stream.
func (w *Watching) asks(c *tenant, from kv.Revision) {
	if w.Froms = append(w.Froms, from); len(w.Froms) == 1 {
		w.Added = c.history.next()
	}
	w.begun = false
}

// begins notes that the watch has begun.
func (w *Watching) begins(order int) {
	if w.begun = true; w.Begun == 0 {
		w.Begun = order
	}
}

// reached returns the revision up to which the client has all events, 0 if that is
// unknown, and the revision of the last event, 0 without any.
func (w *Watching) reached() (watermark, lastEvent kv.Revision) {
	for i := range w.Heard {
		r := &w.Heard[i].Response
		watermark = max(watermark, r.Revision)
		if n := len(r.Events); n > 0 {
			lastEvent = max(lastEvent, r.Events[n-1].KV.ModRevision)
		}
	}
	return watermark, lastEvent
}

// successor returns the watch that continues on another stream: the same, or a new one
// if this began "now" and the client never learned when that was.
func (w *Watching) successor(c *tenant) *Watching {
	if watermark, _ := w.reached(); len(w.Froms) == 0 || w.Request.From != 0 || watermark != 0 {
		return w
	}
	return newWatching(c, w.Request)
}

// resume returns the request that continues the watch, after the revision that it has
// reached.
func (w *Watching) resume(c *tenant) kv.WatchRequest {
	req := w.Request
	watermark, lastEvent := w.reached()
	next := watermark + 1
	if lastEvent > 0 && c.chance(0.5) {
		next = lastEvent + 1
	}
	if watermark > 0 {
		req.From = max(req.From, next)
	}
	return req
}

func describeWatchResponse(r *kv.WatchResponse) string {
	var text strings.Builder
	fmt.Fprintf(&text, "up to %v", r.Revision)
	if r.Compacted != 0 {
		fmt.Fprintf(&text, " compacted below %v", r.Compacted)
	}
	for i := range r.Events {
		text.WriteString(" " + describeEvent(&r.Events[i]))
	}
	return text.String()
}

func describeEvent(e *kv.Event) string {
	text := describeKV(e.KV)
	if e.Deleted {
		text = fmt.Sprintf("%s deleted@%v", e.KV.Key, e.KV.ModRevision)
	}
	if e.Prev != nil {
		text += " prev " + describeKV(*e.Prev)
	}
	return text
}

// hear notes a response.
func (w *Watching) hear(r *kv.WatchResponse, order int, on kv.NodeID) {
	w.Heard = append(w.Heard, Heard{Response: *r, Order: order, Node: on, Try: len(w.Froms)})
}
