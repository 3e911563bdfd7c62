package node

import (
	"cmp"
	"math"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// longKeys bounds the memory that long keys take in the engine. It holds two keys of each table,
// and several copies of all these while it writes or checks its manifest.
type longKeys struct {
	// isFull is true while the keys of this node's tables exceed their share.
	isFull atomic.Bool
	// fullPeer is the name of another node that is full, nil if there is none.
	fullPeer atomic.Pointer[string]
}

const (
	// longKeyBytes is the length above which a key is long.
	longKeyBytes = 4 << 10
	// boundsDivisor gives the share of the node's memory for the keys of tables.
	boundsDivisor, boundsBytesMax = 32, 256 << 20
	// A flush or a compaction has hundreds of copies of keys at once. So a key of over
	// kv.ShortKeyBytes may have one part in keyDivisor of the memory.
	keyDivisor = 1024
)

func (l *longKeys) measure(e engine.FileLister, cfg *Config) {
	most := cmp.Or(cfg.hooks.boundsBytesMax, boundsBytesMax)
	l.isFull.Store(e.BoundsBytes() > shareOf(cfg.MemoryBytes, boundsDivisor, most))
}

func (l *longKeys) notePeers(c *health.Cluster) {
	var full *string
	for _, r := range c.Reports {
		if r.Node != c.Self && r.Facts != nil && r.Facts.FullOfKeys {
			full = new(r.Name)
		}
	}
	l.fullPeer.Store(full)
}

// admit refuses a transaction whose longest key to put has so many bytes, if there is no room.
func (l *longKeys) admit(keyBytes int, tenant kv.ShardID, memoryBytes int64) error {
	if keyBytes <= longKeyBytes {
		return nil
	}
	// Long keys slow down the engine, which a tenant shares with its neighbors.
	if tenant.IsTenant() && keyBytes > kv.ShortKeyBytes {
		return kv.Invalid("a key is too long: a tenant's limit is %d bytes", kv.ShortKeyBytes)
	}
	most := max(shareOf(memoryBytes, keyDivisor, math.MaxInt64), kv.ShortKeyBytes)
	if int64(keyBytes) > most {
		return kv.Invalid("a key has %d bytes, and the memory of this node allows %d",
			keyBytes, most)
	}
	if peer := l.fullPeer.Load(); peer != nil || l.isFull.Load() {
		return kv.Invalid("a key has %d bytes, and %s has no memory for more keys of over %d; "+
			"delete some, and run miruvor compact, or give the nodes more memory",
			keyBytes, *cmp.Or(peer, new("this node")), longKeyBytes)
	}
	return nil
}
