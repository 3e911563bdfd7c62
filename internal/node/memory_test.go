package node

import (
	"testing"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// TestEngineKeepsToItsShare: the engine's memory and the garbage collector's limit fit
// together, and a small disk gets small memtables.
func TestEngineKeepsToItsShare(t *testing.T) {
	for _, memory := range []int64{0, 64 << 20, 1 << 30, 64 << 30} {
		o := engine.Options{CacheBytes: (&Config{MemoryBytes: memory}).blockCacheBytes()}
		engineMemory(memory, datadir.PartBytesMax, &o)
		most := EngineBytesMax(memory, 0)
		if memory > 0 && most > memory/5 {
			t.Errorf("of %d bytes the engine may take %d", memory, most)
		}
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
}

func TestCachesGrowWithMemory(t *testing.T) {
	for name, c := range map[string]struct {
		config               Config
		blocksMiB, recentMiB int
	}{
		"unknown":         {Config{}, 128, 64},
		"1 GiB":           {Config{MemoryBytes: 768 << 20}, 76, 64},
		"24 GiB":          {Config{MemoryBytes: 18 << 30}, 2858, 256},
		"three in 24 GiB": {Config{MemoryBytes: 18 << 30, Neighbors: 2}, 810, 101},
		"nine in 24 GiB":  {Config{MemoryBytes: 18 << 30, Neighbors: 8}, 128, 64},
		"set low":         {Config{MemoryBytes: 18 << 30, CacheBytes: 16 << 20}, 16, 64},
		"set high":        {Config{MemoryBytes: 768 << 20, CacheBytes: 4 << 30}, 4096, 64},
	} {
		blocks, recent := int(c.config.blockCacheBytes()>>20), c.config.recentBytes()>>20
		if blocks != c.blocksMiB || recent != c.recentMiB {
			t.Errorf("%s: %d and %d MiB, want %d and %d",
				name, blocks, recent, c.blocksMiB, c.recentMiB)
		}
	}
}

// The budget fits beside the caches and the engine, and each kind of memory fits into it.
func TestBudgetFits(t *testing.T) {
	for _, memory := range []int64{192 << 20, 384 << 20, 600 << 20, 768 << 20, 3 << 30, 48 << 30} {
		c, budget := Config{MemoryBytes: memory}, budgetOf(memory).Bytes
		caches := EngineBytesMax(memory, 0) + logCacheBytes(memory) + 2*int64(c.recentBytes())
		if caches+budget > memory {
			t.Errorf("of %d bytes, caches take %d and callers %d", memory, caches, budget)
		}
		if overhead := budgetOf(memory).OverheadBytes; overhead >= budget {
			t.Errorf("of a budget of %d, the overhead may take %d", budget, overhead)
		}
		l := admission.NewLedger(admission.Config{})
		sizeLedger(l, memory)
		for r := admission.Messages; r <= admission.Events; r++ {
			if l.Size(r) >= budget {
				t.Errorf("of a budget of %d, resource %d may take %d", budget, r, l.Size(r))
			}
		}
		if long := l.Size(admission.LongAnswers); memory >= 768<<20 && long != memory/2 {
			t.Errorf("of %d bytes, a list may take %d", memory, long)
		}
	}
}

// In a container of 1 GiB, the budget leaves a lone caller its three quarters of each resource.
func TestBudgetLeavesEachResourceItsSize(t *testing.T) {
	const memory = 768 << 20
	for _, r := range []admission.Resource{
		admission.Messages, admission.Transactions, admission.Answers, admission.Events,
		admission.Streams, admission.Calls, admission.Watches,
	} {
		l := admission.NewLedger(admission.Config{MemoryBytes: memory, Budget: budgetOf(memory)})
		sizeLedger(l, memory)
		h, step, steps := l.Open(t.Context(), r), l.Size(r)/100, 0
		for h.Try(step) {
			steps++
		}
		if steps < 75 {
			t.Errorf("of resource %d it gets %d %%", r, steps)
		}
	}
	if got := pendingWriteBytes(memory); got != 96<<20 {
		t.Errorf("writes have %d bytes", got)
	}
}

func TestWatchesGrowWithMemory(t *testing.T) {
	for memory, want := range map[int64]int{
		0: 1_000_000, 512 << 20: 100_000, 4 << 30: 262_144, 64 << 30: 1_000_000,
	} {
		if b := watchBounds(memory); b.WatchesMax*3/4 != want || b.StreamWatchesMax != want/2 {
			t.Errorf("%d bytes allow a caller %d watches, and a stream %d; want %d and half",
				memory, b.WatchesMax*3/4, b.StreamWatchesMax, want)
		}
	}
}
