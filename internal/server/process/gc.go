package process

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// Go lets the heap grow in proportion to what is live. But a collection takes time only for
// what has pointers, and most of a server's heap is buffers and cached values. So after each
// collection the room until the next one is set by the part with pointers, and by how fast the
// process allocates.
const (
	roomBytesLeast = 16 << 20
	// Long values fill the room fast. It then grows, up to roomBytesFast, to last for roomTime and
	// for some times as long as a collection takes: roomTimePerMiB of what that scans.
	roomTime       = 80 * time.Millisecond
	roomTimePerMiB = 12 * time.Millisecond
	roomBytesFast  = 64 << 20
	// The room is within these percentages of the live heap.
	roomPercentLeast = 15
	roomPercentMax   = 600
	// A heap of largeBytes is mostly a block cache, whose misses make much garbage.
	largeBytes       = 512 << 20
	roomPercentLarge = 30
)

// paceCollector sets the room of the heap from now on, unless GOGC does.
func paceCollector() {
	if os.Getenv("GOGC") != "" {
		return
	}
	debug.SetGCPercent(roomPercentMax)
	last, allocated := time.Now(), uint64(0)
	afterCollections(func() {
		heap := []metrics.Sample{
			{Name: "/gc/heap/live:bytes"},
			{Name: "/gc/scan/total:bytes"},
			{Name: "/gc/heap/allocs:bytes"},
		}
		metrics.Read(heap)
		total := heap[2].Value.Uint64()
		rate := float64(total-allocated) / time.Since(last).Seconds()
		last, allocated = time.Now(), total
		debug.SetGCPercent(roomPercent(heap[0].Value.Uint64(), heap[1].Value.Uint64(), rate))
	})
}

// roomPercent returns by how much a heap may grow that has so many live bytes, and so many to
// scan, while rate bytes a second are allocated.
func roomPercent(live, scanned uint64, rate float64) int {
	lasts := roomTime + roomTimePerMiB*time.Duration(scanned>>20)
	fast := uint64(min(rate*lasts.Seconds(), roomBytesFast))
	room := max(scanned, roomBytesLeast, fast)
	least := uint64(roomPercentLeast)
	if live >= largeBytes {
		least = roomPercentLarge
	}
	return int(min(max(100*room/max(live, 1), least), roomPercentMax))
}

// afterCollections calls f after each garbage collection.
func afterCollections(f func()) {
	runtime.AddCleanup(new(*byte), func(f func()) {
		f()
		afterCollections(f)
	}, f)
}
