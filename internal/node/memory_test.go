package node

import (
	"testing"

	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// TestEngineKeepsToItsShare: the engine's memory and the garbage collector's limit fit
// together, and a small disk gets small memtables.
func TestEngineKeepsToItsShare(t *testing.T) {
	for _, memory := range []int64{0, 64 << 20, 1 << 30, 64 << 30} {
		var o engine.Options
		engineMemory(memory, datadir.PartBytesMax, &o)
		most := 2 * shareOf(memory, cacheDivisor, unflushedBytesMax)
		if usual := o.CacheBytes + 4*int64(o.MemtableBytes); usual > most {
			t.Errorf("of %d bytes the engine takes %d, not at most %d", memory, usual, most)
		}
		if o.CacheBytes <= 0 || o.MemtableBytes < memtableBytesMin || o.UnflushedBytes == 0 {
			t.Errorf("of %d bytes the engine has %+v", memory, o)
		}
	}
	var o engine.Options
	engineMemory(0, datadir.PartBytesMin, &o)
	if o.MemtableBytes != datadir.PartBytesMin ||
		o.UnflushedBytes != unflushedParts*datadir.PartBytesMin {
		t.Errorf("on a small disk the engine has %+v", o)
	}
	o = engine.Options{CacheBytes: 4 << 30}
	if engineMemory(1<<30, datadir.PartBytesMax, &o); o.CacheBytes != 4<<30 ||
		o.MemtableBytes == 0 {
		t.Errorf("with a cache that is set the engine has %+v", o)
	}
}

func TestWatchesGrowWithMemory(t *testing.T) {
	for memory, want := range map[int64]int{
		0: 1_000_000, 512 << 20: 100_000, 4 << 30: 262_144, 64 << 30: 1_000_000,
	} {
		if b := watchBounds(memory); b.WatchesMax != want || b.StreamWatchesMax != want/2 {
			t.Errorf("%d bytes allow %d watches and %d on a stream, want %d and half of them",
				memory, b.WatchesMax, b.StreamWatchesMax, want)
		}
	}
}
