package pebble

import "sync/atomic"

const (
	// A memtable is flushed at a quarter of the store's size, so a compaction rewrites about twice
	// what is new, as in a large store. It holds at least a third of what it could.
	memtablesAStore   = 4
	flushEarliestPart = 3
	// recordOverheadBytes is about what a memtable needs for each record, beside key and value.
	recordOverheadBytes = 48

	// memtablesATable bounds the uncompressed values of a table, in memtables.
	memtablesATable = 2
	// A small store has a lower bound, which divides it into about tablesAStore tables.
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
// memtable is full. The rest of the memtable is then never touched, and takes no memory.
func (s *sizing) isFlushDue(records, bytes int64) bool {
	due := max(s.storeBytes()/memtablesAStore, s.memtableBytes/flushEarliestPart)
	return due < s.memtableBytes && uint64(bytes+records*recordOverheadBytes) >= due
}

// tableValueBytes returns about how many bytes of values a compaction may put into one table.
func (s *sizing) tableValueBytes() uint64 {
	return min(max(s.storeBytes()/tablesAStore, tableBytesMin), s.tableValueBytesMax())
}

// tableValueBytesMax is tableValueBytes for a large store.
func (s *sizing) tableValueBytesMax() uint64 {
	return max(memtablesATable*s.memtableBytes, tableBytesMin)
}
