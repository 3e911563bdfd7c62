package worker

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// walkLimit bounds the ranges that a batch compares or selects from. Each may have any number of
// keys, and nothing commits before all are read. So the bound follows from the batch before.
type walkLimit struct {
	taken, most int
	began       wire.Instant
}

const (
	batchWalksMax = 32
	// batchWalksTime is how long a batch with such ranges should take at most.
	batchWalksTime = wire.Instant(time.Second)
)

// take adds the ranges of a transaction, unless the batch has enough.
func (l *walkLimit) take(walks int) bool {
	if walks > 0 && l.taken >= l.most {
		return false
	}
	l.taken += walks
	return true
}

// next returns the bound for the batch that follows. tooLarge tells that the answers of a shard
// did not all fit.
func (l *walkLimit) next(now wire.Instant, tooLarge bool) int {
	if l.taken == 0 {
		return l.most
	}
	most := min(l.most+1, batchWalksMax)
	if tooLarge {
		most = min(most, l.taken/2)
	}
	inTime := wire.Instant(l.taken) * batchWalksTime / max(now-l.began, 1)
	return max(int(min(inTime, wire.Instant(most))), 1)
}
