package engine

// IngestDir is the folder in an engine's directory in which the tables of a snapshot are written.
const IngestDir = "ingest"

// File is a file of an engine. A compaction may delete it at any time.
type File struct {
	Path  string
	Bytes int64
	// CRC is the CRC-32C of all its bytes as they were written, 0 if that is unknown.
	CRC uint32
	// Check verifies the file at once, through the page cache. A file that was compacted passes.
	Check func() error
	// Changes is true if it is being written, so that Check may fail for a moment.
	Changes bool
}

// FileLister is an engine that keeps its data in files.
type FileLister interface {
	// Files returns those of the current state.
	Files() ([]File, error)
	// CheckManifest verifies what lists them, as a start would. See File.Changes.
	CheckManifest() error
	// BoundsBytes returns the size of the first and the last key of all tables, which the engine
	// keeps in memory. It is cheap unless tables have changed.
	BoundsBytes() int64
	// LimitCache sets the size of the block cache, up to Options.CacheBytes. Call it each second,
	// from one goroutine: Pebble's memtables come and go, and take their memory from the cache.
	LimitCache(bytes int64)
}
