package cli

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/node"
)

// memoryPercent is the share of the machine's or container's memory for a server. The
// kernel needs the rest: sockets and the page cache count in a container, too.
const memoryPercent = 75

// cachePercentMax is the share of a node's memory that --cache-bytes may take. Without cgo
// the cache is in the heap, and the collector needs room for the blocks that it has dropped.
const cachePercentMax = 60

// shareMemory makes the garbage collector keep a server within the available memory,
// and returns each node's share. It respects GOGC and GOMEMLIMIT; the latter counts for
// the whole server, including the engine's memory outside of Go's heap. cacheBytes is what
// the user has set aside for each node's cache, and no part of the share.
func shareMemory(nodes int, cacheBytes int64) (int64, error) {
	node.LimitArenas()
	if os.Getenv("GOGC") == "" {
		paceCollector()
	}
	limit := debug.SetMemoryLimit(-1)
	if os.Getenv("GOMEMLIMIT") == "" {
		limit = memoryMax(os.DirFS("/")) / 100 * memoryPercent
	}
	if limit <= 0 || limit == math.MaxInt64 {
		return 0, nil
	}
	each := limit / int64(nodes)
	if most := each / 100 * cachePercentMax; cacheBytes > most {
		return 0, fmt.Errorf("--cache-bytes is %dMiB, but the node has only %dMiB of memory, "+
			"of which the cache may take %dMiB. Lower it, or raise the limit of the container "+
			"or GOMEMLIMIT", cacheBytes>>20, each>>20, most>>20)
	}
	each -= cacheBytes
	debug.SetMemoryLimit(limit - int64(nodes)*node.MemoryOutsideHeap(each, cacheBytes))
	return each, nil
}

// memoryMax returns the available memory, by the limits of this process's control
// groups and the size of the machine; 0 if unknown.
func memoryMax(root fs.FS) int64 {
	least := int64(math.MaxInt64)
	consider := func(bytes int64) {
		if bytes > 0 {
			least = min(least, bytes)
		}
	}
	consider(machineMemory(root))
	v2 := []string{"memory.max", "memory.high"}
	for _, bytes := range groupLimits(root, "memory", "memory.limit_in_bytes", v2...) {
		consider(bytes)
	}
	if least == math.MaxInt64 {
		return 0
	}
	return least
}

// machineMemory returns the memory of the machine, 0 if it is not known.
func machineMemory(root fs.FS) int64 {
	text, _ := fs.ReadFile(root, "proc/meminfo")
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) == 3 && fields[0] == "MemTotal:" {
			kib, _ := strconv.ParseInt(fields[1], 10, 64)
			return kib << 10
		}
	}
	return 0
}
