package node

import (
	"context"
	"iter"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/net/transport"
)

// pacer limits the bytes a second of all snapshots that the node sends.
type pacer struct {
	// rate is the limit, 0 for none.
	rate int64

	mu sync.Mutex
	// next is when the next bytes may be sent.
	next time.Time
}

// pacedBytes is the number of bytes between two pauses.
const pacedBytes = 64 << 10

// pace yields pairs as fast as the limit allows. It ends with an error if ctx does.
func (p *pacer) pace(
	ctx context.Context, pairs iter.Seq2[transport.Pair, error],
) iter.Seq2[transport.Pair, error] {
	if p.rate == 0 {
		return pairs
	}
	return func(yield func(transport.Pair, error) bool) {
		sent := int64(0)
		for pair, err := range pairs {
			sent += int64(len(pair.Key) + len(pair.Value))
			if sent >= pacedBytes && err == nil {
				err = p.wait(ctx, sent)
				sent = 0
			}
			if !yield(pair, err) || err != nil {
				return
			}
		}
	}
}

// wait waits until some bytes may be sent.
func (p *pacer) wait(ctx context.Context, bytes int64) error {
	now := time.Now()
	p.mu.Lock()
	if p.next.Before(now) {
		p.next = now
	}
	pause := p.next.Sub(now)
	p.next = p.next.Add(time.Duration(float64(bytes) / float64(p.rate) * float64(time.Second)))
	p.mu.Unlock()
	if pause == 0 {
		return ctx.Err()
	}
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
