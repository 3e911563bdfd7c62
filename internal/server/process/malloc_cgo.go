//go:build cgo

package process

/*
#include <stdlib.h>
#ifdef __GLIBC__
#include <malloc.h>
#endif

static void limit_arenas(void) {
#ifdef __GLIBC__
	if (getenv("MALLOC_ARENA_MAX")) return;
	mallopt(M_ARENA_MAX, 2);
	mallopt(M_MMAP_THRESHOLD, 2 << 20);
	mallopt(M_TRIM_THRESHOLD, 4 << 20);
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
// 80 MB more in a container of 1 GiB. Blocks of long values stay in the arenas, which
// saves their page faults. If MALLOC_ARENA_MAX is set, limitArenas changes nothing.
func limitArenas() { C.limit_arenas() }

// trimArenas returns the free pages between the blocks that an engine still caches.
func trimArenas() { C.trim() }
