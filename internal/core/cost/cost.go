// Package cost is the model by which the core estimates how long work takes. The core has no
// clock to measure that, so it counts.
//
// The unit is the time to scan one short key of a range in the storage engine. The figures
// are orders of magnitude, and no result depends on them: they decide when a task yields, and
// which of two ways to read is cheaper. Other packages derive their bounds from them.
package cost

const (
	// Seek is the cost of looking up or writing a single key, or of moving an iterator.
	Seek = 10
	// ReadApart is the cost of reading a value that the engine keeps in a file of values.
	ReadApart = 2 * Seek
	// KeyBytes is how many bytes of keys and values cost as much as one more key.
	KeyBytes = 128
	// Slice is a time slice: what one task may spend before it yields to heartbeats and
	// other requests. It lasts a few milliseconds.
	Slice = 10_000
	// SliceSeeks and SliceBytes are a time slice in single keys, and in bytes.
	SliceSeeks = Slice / Seek
	SliceBytes = Slice * KeyBytes
	// LongValueBytes is the length from which a value costs a disk read of its own, so that it
	// pays to leave it out where it is not needed.
	LongValueBytes = 8 << 10
)

// Scan returns the cost of scanning one key that comes with so many bytes.
func Scan(bytes int) int { return 1 + bytes/KeyBytes }

// What a split costs, as factors of a leader's CPU time (docs/decisions/0029).
const (
	// Cut is for a request over both parts, on each of their leaders.
	Cut = 2
	// Oracle is for all requests, after a cluster's first split.
	Oracle = 1.2
)
