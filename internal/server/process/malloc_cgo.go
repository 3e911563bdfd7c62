//go:build cgo

package process

/*
#include <stdlib.h>
#ifdef __GLIBC__
#include <malloc.h>
#endif

static void limit_arenas(int kept) {
#ifdef __GLIBC__
	if (getenv("MALLOC_ARENA_MAX")) return;
	mallopt(M_ARENA_MAX, 2);
	mallopt(M_MMAP_THRESHOLD, kept);
	mallopt(M_TRIM_THRESHOLD, kept);
#endif
}

static void trim(void) {
#ifdef __GLIBC__
	malloc_trim(0);
#endif
}
*/
import "C"

// usesC is true if Pebble allocates its cache and memtables in C.
const usesC = true

// limitArenas makes glibc's allocator return the memory that engines free. By default
// it has up to eight arenas for each processor, and keeps free memory in all of them:
// 80 MB more in a container of 1 GiB. If MALLOC_ARENA_MAX is set, limitArenas changes
// nothing. memoryBytes is the server's, 0 for no limit.
func limitArenas(memoryBytes int64) {
	kept := 128 << 10
	// Blocks of long values that stay in the arenas need no page faults, but leave gaps there.
	if memoryBytes == 0 || memoryBytes >= 2<<30 {
		kept = 4 << 20
	}
	C.limit_arenas(C.int(kept))
}

// trimArenas returns the free pages between the blocks that an engine still caches.
func trimArenas() { C.trim() }
