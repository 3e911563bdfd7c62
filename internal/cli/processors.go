package cli

import (
	"os"
	"runtime"
	"sync"
)

// Go runs GOMAXPROCS goroutines at a time, each for up to 10 ms, and looks at the network as seldom
// while all of them compute. On a small machine a flush and a compaction are enough for that, and a
// request then waits at each of its steps. With spare threads the kernel decides instead, and it
// soon runs one that has just woken up.
const (
	spareThreads = 2
	smallCPUsMax = 4
)

// addSpareThreads raises GOMAXPROCS on a small machine, unless the environment sets it.
var addSpareThreads = sync.OnceFunc(func() {
	now := runtime.GOMAXPROCS(0)
	if n := threadsFor(now, runtime.NumCPU()); n != now && os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(n)
	}
})

// threadsFor returns GOMAXPROCS for Go's default and a number of CPUs. A default below that comes
// from a container's quota. More threads would use it up early, and then all would wait.
func threadsFor(usual, cpus int) int {
	if usual < cpus || cpus > smallCPUsMax {
		return usual
	}
	return cpus + spareThreads
}
