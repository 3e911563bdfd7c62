package process

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// Go keeps the room of the heap however long nothing needs it. So an idle process collects, and
// returns what is free to the system.
const (
	// A process is idle if it allocates less than idleBytesMax in an idlePeriod.
	idlePeriod   = 10 * time.Second
	idleBytesMax = 4 << 20
	// releaseBytesLeast must be allocated from one release to the next. An idle process takes
	// at least two minutes for that, after which Go would collect anyway.
	releaseBytesLeast = 12 * idleBytesMax
)

// idleHeap has the total of allocated bytes at the end of the last period, and at the last release.
type idleHeap struct{ allocated, released uint64 }

// endPeriod takes the total of allocated bytes, and reports whether to release memory now.
func (h *idleHeap) endPeriod(allocated uint64) (release bool) {
	release = allocated-h.allocated < idleBytesMax && allocated-h.released >= releaseBytesLeast
	if h.allocated = allocated; release {
		h.released = allocated
	}
	return release
}

// releaseWhenIdle returns free memory to the system whenever the process has become idle.
func releaseWhenIdle() {
	var heap idleHeap
	var check func()
	check = func() {
		allocated := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
		if metrics.Read(allocated); allocated[0].Value.Uint64()-heap.allocated < idleBytesMax {
			trimArenas() // caches go on shrinking long after the heap's release
		}
		if heap.endPeriod(allocated[0].Value.Uint64()) {
			runtime.GC() // a sync.Pool keeps its buffers through one collection
			debug.FreeOSMemory()
		}
		time.AfterFunc(idlePeriod, check)
	}
	time.AfterFunc(idlePeriod, check)
}
