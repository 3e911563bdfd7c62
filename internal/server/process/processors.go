package process

import (
	"io/fs"
	"os"
	"runtime"
	"sync"
	"time"
)

// spareThreads raises GOMAXPROCS on a small machine while the storage engine works.
//
// Go runs GOMAXPROCS goroutines at a time, each for up to 10 ms, and looks at the network as seldom
// while all of them compute. A flush and a compaction can be enough for that, and a request then
// waits at each of its steps. With spare threads the kernel decides instead, and it soon runs one
// that has just woken up. But fewer requests then gather in a batch, which makes reads dearer.
type spareThreads struct {
	cpus int
	// set changes GOMAXPROCS. It is nil if spare threads would not help.
	set func(threads int)

	mu sync.Mutex
	// working counts the flushes and compactions, each until spareThreadsLinger after its end.
	working int
}

const (
	spareThreadCount = 2
	smallCPUsMax     = 4
	// spareThreadsLinger keeps changes rare, since each stops all goroutines for a moment.
	spareThreadsLinger = 500 * time.Millisecond
)

// processThreads returns the spare threads of this process. It has none if the environment sets
// GOMAXPROCS.
var processThreads = sync.OnceValue(func() *spareThreads {
	s := &spareThreads{cpus: runtime.NumCPU()}
	if os.Getenv("GOMAXPROCS") == "" && needsSpares(os.DirFS("/"), s.cpus) {
		s.set = func(threads int) { runtime.GOMAXPROCS(threads) }
	}
	return s
})

// needsSpares reports whether spare threads help. They would use up a container's quota early,
// and then all threads would wait.
func needsSpares(root fs.FS, cpus int) bool {
	quotas := groupLimits(root, "cpu", []string{"cpu.cfs_quota_us"}, []string{"cpu.max"})
	return cpus <= smallCPUsMax && len(quotas) == 0
}

// noteWork is called when a flush or a compaction begins, and when it ends. It does not block:
// a change of GOMAXPROCS waits for the garbage collector.
func (s *spareThreads) noteWork(begins bool) {
	switch {
	case s.set == nil:
	case begins:
		time.AfterFunc(0, func() { s.count(1) })
	default:
		time.AfterFunc(spareThreadsLinger, func() { s.count(-1) })
	}
}

func (s *spareThreads) count(more int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.working += more; s.working > 0 {
		s.set(s.cpus + spareThreadCount)
	} else {
		s.set(s.cpus)
	}
}
