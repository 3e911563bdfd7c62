//go:build !cgo

package process

// usesC is true if Pebble allocates its cache and memtables in C. Here it uses Go's
// heap.
const usesC = false

// limitArenas does nothing in a program without C's allocator.
func limitArenas() {}
