//go:build rocksdb

package rocksdb

/*
#include "binding.h"
#include <stdlib.h>
*/
import "C"

import (
	"fmt"
	"runtime/cgo"
	"unsafe"
)

// The functions here are called by RocksDB, from threads of its own.

func eventsOf(owner C.uintptr_t) *events { return cgo.Handle(owner).Value().(*events) }

//export rocksLog
func rocksLog(owner C.uintptr_t, failure C.int, text *C.char) {
	log := eventsOf(owner).log
	if failure != 0 {
		log.Warn("the storage engine reports an error", "text", C.GoString(text))
		return
	}
	log.Debug("storage engine", "text", C.GoString(text))
}

//export rocksFlushBegins
func rocksFlushBegins(owner C.uintptr_t) { eventsOf(owner).flushBegins() }

//export rocksFlushEnds
func rocksFlushEnds(owner C.uintptr_t, manifest C.rocks_result) {
	e := eventsOf(owner)
	if manifest.code == C.ROCKS_OK {
		if err := e.manifest.synced(uint64(manifest.count), int64(manifest.size)); err != nil {
			e.fail(fmt.Errorf("rocksdb: note how far the manifest is synced: %w", err))
		}
	}
	C.free(unsafe.Pointer(manifest.text))
	e.flushEnds()
}

//export rocksCompacted
func rocksCompacted(owner C.uintptr_t, well C.int) {
	e := eventsOf(owner)
	e.compactions.Add(1)
	if well == 0 {
		e.compactionsFailed.Add(1)
	}
}

//export rocksFailed
func rocksFailed(owner C.uintptr_t, code, compaction C.int, text *C.char) {
	e := eventsOf(owner)
	err := failure(int(code), C.GoString(text), e.manifest.dir)
	e.failedInBackground(err, compaction != 0)
}

//export rocksStalls
func rocksStalls(owner C.uintptr_t, stopped C.int) { eventsOf(owner).stalled(stopped != 0) }
