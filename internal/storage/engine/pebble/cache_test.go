package pebble

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestLimitCache(t *testing.T) {
	const memtable, stored = 256 << 10, 4 << 20
	e := mustOpen(t, Options{FS: vfs.NewMem(), MemtableBytes: memtable, CacheBytes: 4 * stored})
	defer func() { noError(t, e.Close()) }()
	fill(t, e, 2, stored/100, make([]byte, 100))
	noError(t, e.Flush())
	for _, limit := range []int64{stored / 4, 2 * stored, stored / 8} {
		e.LimitCache(limit)
		state(t, e) // reads all
		size := int64(e.Metrics()["cache_bytes"])
		if size > limit+2*memtable || size < min(limit, stored)/2 {
			t.Errorf("with a limit of %d it has %d bytes", limit, size)
		}
	}
}
