package pebble

import "sync/atomic"

const (
	// A memtable is flushed at a quarter of the store's size, so a compaction of L0 rewrites about
	// as much as is new, but not before flushBytesMin.
	memtablesAStore = 4
	flushBytesMin   = 3 << 19
	// recordOverheadBytes is about what a memtable needs for each record, beside key and value.
	recordOverheadBytes = 48

	// memtablesATable bounds the uncompressed values of a table, in memtables.
	memtablesATable = 2
	// A store is large from tablesAStore such tables on.
	tablesAStore = 64
)

// sizing lets a small store take less memory for its memtables and compactions (decision 39).
type sizing struct {
	memtableBytes uint64
	// fileBytes is the size of the engine's files, and inputBytes that of the most values that one
	// compaction has read since Open. The files of a store that compresses well say too little.
	fileBytes, inputBytes atomic.Uint64
}

func (s *sizing) storeBytes() uint64 { return max(s.fileBytes.Load(), s.inputBytes.Load()) }

// noteInput notes the uncompressed values of a compaction. Of two at once, either may count.
func (s *sizing) noteInput(valueBytes uint64) {
	s.inputBytes.Store(max(s.inputBytes.Load(), valueBytes))
}

// isFlushDue reports whether so many records, of so many bytes, are to be flushed before their
// memtable is full. Pebble begins with small memtables, and stops doubling them at one
// that is flushed less than half full.
func (s *sizing) isFlushDue(records, bytes int64) bool {
	due := max(s.storeBytes()/memtablesAStore, flushBytesMin)
	return due < s.memtableBytes && uint64(bytes+records*recordOverheadBytes) >= due
}

// tableValueBytes returns about how many bytes of values a table may have.
func (s *sizing) tableValueBytes() uint64 {
	return max(memtablesATable*s.memtableBytes, tableBytesMin)
}

// isLarge reports whether value blocks are worth their buffers. In a smaller store, the newest
// versions of keys that have many fit into the caches.
func (s *sizing) isLarge() bool { return s.storeBytes()/tablesAStore >= s.tableValueBytes() }
