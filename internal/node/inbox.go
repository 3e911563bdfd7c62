package node

import (
	"runtime"
	"sync"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// input is an event for a worker. One kind is set, or none for just a pass.
type input struct {
	from     kv.NodeID
	messages []wire.Message
	request  *worker.Request
	saved    []*replica.Replica
	// run is called on the worker's thread.
	run   func(now wire.Instant, w *worker.Worker)
	ticks int
	// at is when a request or messages were queued.
	at wire.Instant
}

// inbox has the events that wait for a thread. The requests in it are bounded by the
// limiters, the messages by the transport.
type inbox struct {
	mu     sync.Mutex
	ready  sync.Cond
	queue  []input
	ticked bool
	closed bool
	// due says that a goroutine is about to wake the thread.
	due bool
}

// put adds an event. It returns false after close. A tick is not added if one waits
// already: after a stall, elections should count one tick.
func (b *inbox) put(e input) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false
	}
	if e.ticks > 0 {
		if b.ticked {
			return true
		}
		b.ticked = true
	}
	b.queue = append(b.queue, e)
	if len(b.queue) == 1 || b.due {
		b.ready.Signal()
	}
	return true
}

// putBatched adds a request or a message. Before it wakes the thread it lets other
// goroutines run, which may add more. The thread then takes them together, which costs
// one proposal and one message instead of many.
func (b *inbox) putBatched(e input) bool {
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return false
	}
	b.queue = append(b.queue, e)
	first := len(b.queue) == 1 && !b.due
	b.due = b.due || first
	b.mu.Unlock()
	if first {
		runtime.Gosched()
		b.mu.Lock()
		b.due = false
		b.ready.Signal()
		b.mu.Unlock()
	}
	return true
}

// take returns all events, and waits for one if wait is set. It reuses the memory of
// last. ok is false once the inbox is closed.
func (b *inbox) take(last []input, wait bool) (events []input, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for wait && len(b.queue) == 0 && !b.closed {
		b.ready.Wait()
	}
	clear(last)
	events, b.queue = b.queue, last[:0]
	b.ticked = false
	return events, !b.closed
}

func (b *inbox) close() {
	b.mu.Lock()
	b.closed = true
	b.ready.Signal()
	b.mu.Unlock()
}

// len returns the number of waiting events.
func (b *inbox) len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.queue)
}
