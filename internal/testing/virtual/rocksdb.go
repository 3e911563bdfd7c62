//go:build rocksdb

package virtual

// needsRealTime is true because RocksDB calls back from threads of its own. These are outside any
// bubble, and may not wake its goroutines.
const needsRealTime = true
