package sim

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// largeOneIn is the share of the seeds that have much data.
	largeOneIn = 6
	// largeValueBytes is the length of their longest values.
	largeValueBytes = 100 << 10
	// fillKeysMax is how many keys a transaction fills, below the limit of operations.
	fillKeysMax = 100
	// calmClearedKeysMax is for large runs whose operations must be prompt. With one key to an
	// entry, a range would be filled far faster than it is cleared, and stay locked.
	calmClearedKeysMax = fillKeysMax / 5
)

// mayEnlarge gives some seeds long values, hundreds of keys and more workers. Their load is
// shorter, so that they take about as long as others.
func (cfg *Config) mayEnlarge() {
	rng := rand.New(rand.NewPCG(cfg.Seed, 0xb16))
	if rng.IntN(largeOneIn) > 0 {
		return
	}
	cfg.Shape.Workers = 2 + rng.IntN(3)
	cfg.Load.Keys, cfg.Load.LongValue = 200+rng.IntN(300), largeValueBytes
	cfg.Load.Length /= 2
	cfg.Load.Think = max(cfg.Load.Think, 30*time.Millisecond)
	cfg.Sizes.Value = 0
	cfg.Sizes.Part *= 10
	cfg.Sizes.Split *= 100
}

// withRoomFor raises the bounds that would refuse long values, or never cache one.
func withRoomFor(valueBytes int, b replica.Bounds) replica.Bounds {
	b.InFlightBytesMax += valueBytes / 2
	b.EventBytesMax += valueBytes
	b.Cache.BytesMax += 2 * valueBytes
	b.Cache.RangeBytesMax += 2 * valueBytes
	b.EffectBytesMax += 10 * valueBytes
	b.QueueBytesMax += 20 * valueBytes
	b.AnswerBytesMax += 100 * valueBytes
	return b
}

// fill puts neighbouring keys of a shard. Single puts would leave most of many keys unused.
func (cl *client) fill(shard int) *Op {
	keys := cl.c.keys.perShard[shard]
	if extra := len(keys) - fillKeysMax; extra > 0 {
		keys = keys[cl.c.rng.IntN(extra+1):][:fillKeysMax]
	}
	txn := &kv.TxnRequest{}
	for _, key := range keys {
		txn.Success = append(txn.Success, kv.Op{Put: &kv.PutRequest{Key: key}})
	}
	return &Op{Txn: txn}
}

// mayLengthen repeats some of the first values of a transaction, up to Load.LongValue bytes. n
// counts its puts. Each order of magnitude is equally likely.
func (c *tenant) mayLengthen(value []byte, n int) []byte {
	most := c.load.LongValue
	if most == 0 || n > 2 || !c.chance(0.3) {
		return value
	}
	most >>= c.rng.IntN(8)
	return bytes.Repeat(value, max(1, (most-c.rng.IntN(most/2+1))/len(value)))
}

// abridged returns a value for a story: of a long one the beginning, length and checksum.
func abridged(value []byte) string {
	if len(value) < 400 {
		return string(value)
	}
	return fmt.Sprintf("%s…(%d bytes, %x)", value[:valuesBytes+2], len(value),
		crc32.ChecksumIEEE(value))
}
