package process

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

// Go lets the heap grow in proportion to what is live. But a collection takes time only for
// what has pointers, and most of a server's heap is buffers and cached values. So after each
// collection the room until the next one is set by the part with pointers.
const (
	roomPerScanned = 2
	roomBytesLeast = 16 << 20
	// The room is within these percentages of the live heap.
	roomPercentLeast = 30
	roomPercentMax   = 600
)

// paceCollector sets the room of the heap from now on, in place of GOGC. An idle process
// gives that room back.
var paceCollector = sync.OnceFunc(func() {
	debug.SetGCPercent(roomPercentMax)
	releaseWhenIdle()
	afterCollections(func() {
		heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
		metrics.Read(heap)
		debug.SetGCPercent(roomPercent(heap[0].Value.Uint64(), heap[1].Value.Uint64()))
	})
})

// roomPercent returns by how much a heap may grow that has so many live bytes, and so many to
// scan.
func roomPercent(live, scanned uint64) int {
	room := max(roomPerScanned*scanned, roomBytesLeast)
	return int(min(max(100*room/max(live, 1), roomPercentLeast), roomPercentMax))
}

// afterCollections calls f after each garbage collection.
func afterCollections(f func()) {
	runtime.AddCleanup(new(*byte), func(f func()) {
		f()
		afterCollections(f)
	}, f)
}
