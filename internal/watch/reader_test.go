package watch

import (
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// The request of an ended watch must not stay at the replica beside that of the next one.
func TestShortWatchesReplaceTheirPolls(t *testing.T) {
	e := newBench(t, 1, func(int) kv.Range { return kv.Range{} })
	for id := kv.WatchID(1); id < 5; id++ {
		last := e.poll
		e.hub.Remove(e.now, 1, id)
		e.hub.Add(e.now, 1, id+1, kv.WatchRequest{})
		e.pass()
		if e.poll == last || e.poll.PollEvents.Poller != last.PollEvents.Poller {
			t.Fatalf("after request %+v comes %+v", last.PollEvents, e.poll.PollEvents)
		}
	}
}
