package node

import (
	"context"
	"iter"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/net/transport"
	"github.com/miruvor/miruvor/internal/pace"
)

// snapshotThrottle limits the rate of the snapshots that a node sends, and the share of the time
// in which it installs those that it receives.
type snapshotThrottle struct {
	// rate is the limit in bytes a second for all snapshots together, 0 for none.
	rate  int64
	epoch time.Time // of the budgets

	mu   sync.Mutex
	sent pace.Budget // guarded by mu
	// installs holds the budget for installations while none runs.
	installs chan pace.Budget
}

const (
	// pacedBytes is the number of bytes between two pauses.
	pacedBytes = 64 << 10
	// installWorkMax bounds the part of an installation that causes a pause. The rest is I/O wait.
	installWorkMax = 200 * time.Millisecond
)

func newSnapshotThrottle(rate int64) *snapshotThrottle {
	t := &snapshotThrottle{rate: rate, epoch: time.Now(), installs: make(chan pace.Budget, 1)}
	t.installs <- pace.Budget{}
	return t
}

// beginInstall waits until the caller alone may use the workers and the log for a snapshot. A drain
// may bring hundreds of small snapshots at once, and clients would wait behind them.
func (t *snapshotThrottle) beginInstall() (end func()) {
	budget := <-t.installs
	time.Sleep(budget.Wait(time.Since(t.epoch)))
	began := time.Now()
	return func() {
		work := min(time.Since(began), installWorkMax)
		budget.Spend(time.Since(t.epoch)-work, pace.High.Cost(work, pace.Busy))
		t.installs <- budget
	}
}

// limit yields pairs as fast as the rate allows. It ends with an error if ctx does.
func (t *snapshotThrottle) limit(
	ctx context.Context, pairs iter.Seq2[transport.Pair, error],
) iter.Seq2[transport.Pair, error] {
	if t.rate == 0 {
		return pairs
	}
	return func(yield func(transport.Pair, error) bool) {
		sent := int64(0)
		for pair, err := range pairs {
			sent += int64(len(pair.Key) + len(pair.Value))
			if sent >= pacedBytes && err == nil {
				err = t.wait(ctx, sent)
				sent = 0
			}
			if !yield(pair, err) || err != nil {
				return
			}
		}
	}
}

// wait waits until some bytes may be sent.
func (t *snapshotThrottle) wait(ctx context.Context, bytes int64) error {
	now := time.Since(t.epoch)
	t.mu.Lock()
	pause := t.sent.Wait(now)
	t.sent.Spend(now, time.Duration(bytes)*time.Second/time.Duration(t.rate))
	t.mu.Unlock()
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}
