package node

import (
	"runtime"
	"testing"
)

func TestSpareThreadsAddNoWork(t *testing.T) {
	workers, compactions := workerCount(), compactionCount()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(cpus + 8))
	if workerCount() != workers || compactionCount() != compactions {
		t.Errorf("%d workers and %d compactions have become %d and %d",
			workers, compactions, workerCount(), compactionCount())
	}
}
