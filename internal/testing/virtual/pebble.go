//go:build !rocksdb

package virtual

// needsRealTime is false because all of Pebble's goroutines run in the bubble that opens it.
const needsRealTime = false
