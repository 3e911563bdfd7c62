package etcdapi

import (
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// sharedEvents caches the encoding of the last events. Events that many watches get are
// encoded only once, and share their memory while clients read slowly. The zero value
// is empty. It is safe for concurrent use.
type sharedEvents struct {
	slots [sharedSlots]atomic.Pointer[encodedEvents]
	// clearing is set while a timer will empty the slots.
	clearing atomic.Bool
}

const (
	// sharedSlots is the number of cached responses.
	sharedSlots = 16
	// sharedBytesMax bounds the size of each.
	sharedBytesMax = 2 << 20
	// sharedFor bounds how long they stay, or an idle node would keep its last long events.
	sharedFor = time.Second
)

// encodedEvents are events with their encoding. The store gives the same slice to all
// watches that get the same events. It is identified by the address of its first
// element, which is not freed as long as first points to it.
type encodedEvents struct {
	first *kv.Event
	count int
	bytes []byte
}

// encode encodes events, at least one. It returns nil if they exceed sharedBytesMax: each watch
// would hold a copy. The caller must not modify the result.
func (s *sharedEvents) encode(events []kv.Event) *encodedEvents {
	first := &events[0]
	slot := &s.slots[first.KV.ModRevision%sharedSlots]
	if e := slot.Load(); e != nil && e.first == first && e.count == len(events) {
		return e
	}
	size := eventsSize(events)
	if size > sharedBytesMax {
		return nil
	}
	e := &encodedEvents{first, len(events), appendEvents(make([]byte, 0, size), events)}
	slot.Store(e)
	if !s.clearing.Load() && !s.clearing.Swap(true) {
		time.AfterFunc(sharedFor, s.clear)
	}
	return e
}

func (s *sharedEvents) clear() {
	s.clearing.Store(false)
	for i := range s.slots {
		s.slots[i].Store(nil)
	}
}
