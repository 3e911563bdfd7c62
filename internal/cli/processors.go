package cli

import (
	"io/fs"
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
	if cpus := runtime.NumCPU(); os.Getenv("GOMAXPROCS") == "" && needsSpares(os.DirFS("/"), cpus) {
		runtime.GOMAXPROCS(cpus + spareThreads)
	}
})

// needsSpares reports whether spare threads help. They would use up a container's quota early,
// and then all threads would wait.
func needsSpares(root fs.FS, cpus int) bool {
	return cpus <= smallCPUsMax && len(groupLimits(root, "cpu", "cpu.cfs_quota_us", "cpu.max")) == 0
}
