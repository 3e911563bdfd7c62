//go:build !cgo

package process

// usesC is true if Pebble allocates its cache and memtables in C. Here it uses Go's
// heap.
const usesC = false

// These do nothing in a program without C's allocator.
func limitArenas(int64) {}
func trimArenas()       {}
