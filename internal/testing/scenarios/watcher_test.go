package scenarios

import (
	"fmt"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// watcher is a client with one watch, on a stream of its own.
type watcher struct {
	node   *node
	stream sim.Stream
	req    kv.WatchRequest
	on     bool
	err    error
	// A paused receiver takes nothing; queue has the deliveries for it.
	paused bool
	queue  []watch.Delivery
	// events are the received events, upTo the revision up to which they are complete,
	// progress the answers to requests for progress.
	events    []kv.Event
	upTo      kv.Revision
	progress  []kv.Revision
	compacted kv.Revision
}

// watch begins a watch of the keys of r, from a revision or, with 0, from now.
func (h *node) watch(r kv.Range, from kv.Revision) *watcher {
	e := h.listen(r, from)
	h.st.Until("a watch to begin", 10*time.Second, func() bool { return e.on || e.err != nil })
	h.st.must(e.err)
	return e
}

// listen is watch, but does not wait.
func (h *node) listen(r kv.Range, from kv.Revision) *watcher {
	e := &watcher{node: h, req: kv.WatchRequest{Range: r, From: from}}
	e.stream = h.Watch(e, e.req)
	return e
}

// Begun implements sim.Receiver.
func (e *watcher) Begun(_ kv.WatchID, err error) { e.on, e.err = err == nil, err }

// ask asks for progress.
func (e *watcher) ask() { e.stream.Progress() }

// Deliver implements sim.Receiver.
func (e *watcher) Deliver(d watch.Delivery) {
	e.queue = append(e.queue, d)
	if !e.paused {
		e.take()
	}
}

// take takes the queued deliveries.
func (e *watcher) take() {
	queue := e.queue
	e.queue = nil
	for _, d := range queue {
		e.hear(&d.Response)
		e.stream.Consumed(d.Bytes)
	}
}

// hear checks a response against the earlier ones: no event comes twice, late, or from
// before the watch, and revisions never go back.
func (e *watcher) hear(r *kv.WatchResponse) {
	st := e.node.st
	if r.Compacted != 0 {
		e.compacted = r.Compacted
		return
	}
	for i := range r.Events {
		rev := r.Events[i].KV.ModRevision
		if rev <= e.upTo || rev < e.req.From || rev > r.Revision {
			st.Failf("%v tells an event of %v in an answer up to %v: it had told all up to %v, "+
				"and was asked from %v", e.node.ID, rev, r.Revision, e.upTo, e.req.From)
		}
	}
	if n := len(r.Events); n > 0 {
		st.told = max(st.told, r.Events[n-1].KV.ModRevision)
	}
	if r.Revision < e.upTo {
		st.Failf("%v tells %v after %v", e.node.ID, r.Revision, e.upTo)
	}
	if r.ID == 0 {
		e.progress = append(e.progress, r.Revision)
	}
	e.events, e.upTo = append(e.events, r.Events...), r.Revision
}

// String lists the received events: "r2 a=1, r3 -a".
func (e *watcher) String() string {
	var list []string
	for i := range e.events {
		kv := &e.events[i].KV
		if e.events[i].Deleted {
			list = append(list, fmt.Sprintf("%v -%s", kv.ModRevision, kv.Key))
			continue
		}
		list = append(list, fmt.Sprintf("%v %s=%s", kv.ModRevision, kv.Key, kv.Value))
	}
	return strings.Join(list, ", ")
}

// hears waits until the watch has got all events up to a revision, and fails unless
// they are want.
func (e *watcher) hears(upTo kv.Revision, want string) {
	st := e.node.st
	st.Until(fmt.Sprintf("a watch to come to %v", upTo), 20*time.Second, func() bool {
		return e.upTo >= upTo || e.compacted != 0
	})
	if e.compacted != 0 {
		st.Failf("a watch on %v is ended: compacted at %v", e.node.ID, e.compacted)
	}
	if got := e.String(); got != want {
		st.Failf("a watch on %v was told %q, want %q", e.node.ID, got, want)
	}
}

// everything is all keys.
var everything = kv.Range{}
