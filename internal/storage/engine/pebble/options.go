package pebble

import (
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// formatVersion is the format of files on disk. A directory of a lower one is raised to
// it when it is opened, and programs whose Pebble doesn't know it can't open the directory
// then. This one has values in files of their own.
const formatVersion = pebble.FormatValueSeparation

const (
	// Writes stall at stallFactor times the memory at which the engine is behind.
	// Writers should pause before that.
	stallFactor = 2
	// memtablesUsual is the usual number of memtables in memory: one is written, one
	// flushed, one kept for reuse, and one more after a burst. Pebble takes their
	// memory from its cache, which must be larger by that.
	memtablesUsual = 4
	// bloomBitsPerKey costs ten bits a user key and lets one miss in a
	// hundred through.
	bloomBitsPerKey = 10
	blockBytes      = 8 << 10
	indexBlockBytes = 64 << 10
	// A block that is blockPercentLeast full takes no value that would overfill it. A read of one
	// long value then does not bring another with it.
	blockPercentLeast = 25
	// syncBytes smooths out writing: the kernel is asked to write back after
	// so many bytes instead of all at once.
	syncBytes = 1 << 20
	// These count sublevels of L0, each of which every read searches. Pebble
	// picks a compaction from l0Due on, and stalls writes at l0Stop. The others are for
	// Engine.Lag.
	l0Due      = 4
	l0Strained = 9
	l0Behind   = 14
	l0Stop     = 24
	// blobDepthMax bounds the blob files that the values of neighboring keys are in. Over it
	// a compaction writes the values again, in the order of their keys. That is rare: it takes
	// much of the disk's time and space.
	blobDepthMax = 4000
	// A flush writes tables of half a memtable, but tableBytesMin at least. They double in
	// size down to the levels with tableBytesMax. Each file costs syncs, and a line of the
	// ledger.
	tableBytesMin = 2 << 20
	tableBytesMax = 64 << 20
	// Each round of the scrubber reads the manifest whole. Pebble would let it grow to 128 MiB.
	manifestsAMemtable = 16
	// deleteRangeDelay is how long the space of a removed shard may wait in
	// a memtable.
	deleteRangeDelay = 10 * time.Second
)

// pebbleOptions is Pebble's configuration; opts have their defaults.
func pebbleOptions(opts Options, ev *events, r *reclaimer, s *scheduler) *pebble.Options {
	o := &pebble.Options{
		FS:                          opts.FS,
		Comparer:                    comparer,
		FormatMajorVersion:          formatVersion,
		CacheSize:                   opts.CacheBytes + int64(memtablesUsual*opts.MemtableBytes),
		MemTableSize:                opts.MemtableBytes,
		MemTableStopWritesThreshold: int(stallFactor * opts.UnflushedBytes / opts.MemtableBytes),
		MaxManifestFileSize:         int64(opts.MemtableBytes / manifestsAMemtable),
		MaxOpenFiles:                opts.TablesMax,
		DisableWAL:                  true, // the Raft log is the write-ahead log
		BytesPerSync:                syncBytes,
		L0CompactionThreshold:       2 * l0Due, // Pebble counts each sublevel twice
		L0StopWritesThreshold:       l0Stop,
		FlushDelayDeleteRange:       deleteRangeDelay,
		ReadOnly:                    opts.ReadOnly,
		ErrorIfNotExists:            opts.ReadOnly,
		Logger:                      ev,
		EventListener:               ev.listener(),
	}
	compression := sstable.SnappyCompression
	if opts.Compression == engine.Uncompressed {
		compression = sstable.NoCompression
	}
	flushedBytes := max(int64(opts.MemtableBytes/2), tableBytesMin)
	for i := range o.Levels {
		o.TargetFileSizes[i] = min(flushedBytes<<i, tableBytesMax)
		o.Levels[i].BlockSize = blockBytes
		o.Levels[i].BlockSizeThreshold = blockPercentLeast
		o.Levels[i].IndexBlockSize = indexBlockBytes
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(bloomBitsPerKey)
		o.Levels[i].Compression = func() *sstable.CompressionProfile { return compression }
	}
	o.CompactionConcurrencyRange = func() (lower, upper int) { return 1, opts.Compactions }
	o.Experimental.CompactionScheduler = s
	// An ingest must be in the sstables when it returns; see invariant 3.
	o.Experimental.DisableIngestAsFlushable = func() bool { return true }
	// Otherwise a tiny table may take two levels with it, as that has a lower ratio of bytes.
	o.Experimental.MultiLevelCompactionHeuristic = pebble.NoMultiLevel{}
	o.Experimental.ValueSeparationPolicy = r.separation
	o.Experimental.SpanPolicyFunc = spanPolicy(&ev.borders, ev.cuts)
	o.BlockPropertyCollectors = []func() pebble.BlockPropertyCollector{newSampler}
	o.EnsureDefaults()
	return o
}

// spanPolicy ends tables at borders and at cuts. A small flush has neither.
func spanPolicy(b *borders, c *cuts) pebble.SpanPolicyFunc {
	return func(start []byte) (policy pebble.SpanPolicy, end []byte, _ error) {
		switch {
		case b.isSmallFlush(start):
			policy.DisableValueSeparationBySuffix = true
		case inVersionSpace(start):
			cut, valueBlocks := c.next(start)
			policy.DisableValueSeparationBySuffix = !valueBlocks
			end = lowerEnd(nextBorder(start), cut)
		default:
			end = nextBorder(start)
		}
		return policy, end, nil
	}
}
