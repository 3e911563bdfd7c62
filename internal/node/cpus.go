package node

import (
	"runtime"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// cpus is the number of CPUs that the process may use, or GOMAXPROCS of the environment. It is
// read when the process starts: later GOMAXPROCS may include spare threads (package process).
var cpus = runtime.GOMAXPROCS(0)

// workerCount returns the default number of worker threads. It does not depend on the number
// of shards, which may grow.
func workerCount() int { return min(max(1, cpus/2), 8) }

// compactionCount returns how many compactions the engine runs at a time at most.
func compactionCount() int { return max(engine.CompactionsDefault, cpus/2) }
