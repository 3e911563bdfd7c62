package process

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"runtime/debug"
	"strings"

	"github.com/miruvor/miruvor/internal/node"
)

// memoryPercent is the share of the machine's or container's memory for a server. The
// kernel needs the rest: sockets and the page cache count in a container, too.
const memoryPercent = 75

const (
	// cacheCostPercent is what a cache of the engine takes, with the room that the collector
	// needs for the blocks that it has dropped.
	cacheCostPercent = 100 + roomPercentLarge
	// restBytesLeast must be left beside a cache that the user sets, or half of a smaller
	// memory.
	restBytesLeast = 512 << 20
)

// shareMemory makes the garbage collector keep a server within the available memory,
// and returns each node's share. It respects GOGC and GOMEMLIMIT; the latter counts for
// the whole server, including the engine's memory outside of Go's heap. cacheBytes is what
// the user has set aside for each node's cache, and no part of the share.
func shareMemory(nodes int, cacheBytes int64) (int64, error) {
	if os.Getenv("GOGC") == "" {
		releaseWhenIdle()
	}
	limit := memoryLimit()
	if limitArenas(limit); limit == 0 {
		return 0, nil
	}
	each, err := besideCache(limit/int64(nodes), cacheBytes)
	if err != nil {
		return 0, err
	}
	debug.SetMemoryLimit(limit - int64(nodes)*outsideHeap(each, cacheBytes))
	return each, nil
}

// outsideHeap returns how much a node's engine allocates in C, which the collector does not count.
func outsideHeap(memoryBytes, cacheBytes int64) int64 {
	if !usesC {
		return 0
	}
	return node.EngineBytesMax(memoryBytes, cacheBytes)
}

// memoryLimit returns the memory that a server may use, 0 if that is unknown or unlimited.
func memoryLimit() int64 {
	if os.Getenv("GOMEMLIMIT") == "" {
		return memoryMax(os.DirFS("/")) / 100 * memoryPercent
	}
	if limit := debug.SetMemoryLimit(-1); limit != math.MaxInt64 {
		return limit
	}
	return 0
}

// besideCache returns what a cache leaves of a node's memory, or an error if that is too
// little. 0 is an unlimited amount.
func besideCache(memoryBytes, cacheBytes int64) (int64, error) {
	if memoryBytes == 0 {
		return 0, nil
	}
	mostMiB := (memoryBytes - min(memoryBytes/2, restBytesLeast)) >> 20 * 100 / cacheCostPercent
	if cacheBytes > mostMiB<<20 {
		return 0, fmt.Errorf("cache-bytes: at most %dMiB fit into the node's %dMiB of memory, "+
			"which is GOMEMLIMIT or else %d %% of the container or machine",
			mostMiB, memoryBytes>>20, memoryPercent)
	}
	return memoryBytes - cacheBytes*cacheCostPercent/100, nil
}

// memoryMax returns the available memory, by the limits of this process's control
// groups, its ulimit -d and the size of the machine; 0 if unknown.
func memoryMax(root fs.FS) int64 {
	least := int64(math.MaxInt64)
	consider := func(bytes int64) {
		if bytes > 0 {
			least = min(least, bytes)
		}
	}
	consider(machineMemory(root))
	// ulimit -d also counts memory that is mapped and unused, so a server gets only half of it.
	consider(procNumber(root, "proc/self/limits", "Max data size") / 2 / memoryPercent * 100)
	// A container does not see the groups above its own. Version 1 tells it their lowest limit.
	v1 := []string{"memory.limit_in_bytes", "memory.stat hierarchical_memory_limit"}
	v2 := []string{"memory.max", "memory.high"}
	for _, bytes := range groupLimits(root, "memory", v1, v2) {
		consider(bytes)
	}
	if least == math.MaxInt64 {
		return 0
	}
	return least
}

// machineMemory returns the memory of the machine, 0 if it is not known.
func machineMemory(root fs.FS) int64 { return procNumber(root, "proc/meminfo", "MemTotal:") << 10 }

// procNumber returns the number that follows a label at the start of a line, 0 if there is none.
func procNumber(root fs.FS, file, label string) (number int64) {
	text, _ := fs.ReadFile(root, file)
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, label); ok {
			_, _ = fmt.Sscan(rest, &number) // "unlimited" is no number
		}
	}
	return number
}
