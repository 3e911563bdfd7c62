package nodelog

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// burstMax is the burst size of each message's rate limit.
	burstMax = 100
	// refillInterval is the sustained rate limit: one line per message and interval.
	refillInterval = 10 * time.Second
	// messagesMax bounds the messages that are counted separately.
	messagesMax = 1000
)

// limiter rate-limits each message separately.
type limiter struct {
	mu       sync.Mutex
	messages map[message]*tokenBucket
	// repeated counts the lines dropped by the rate limit.
	repeated atomic.Int64
}

type message struct {
	level slog.Level
	text  string
}

// tokenBucket is the rate limit of one message.
type tokenBucket struct {
	// fullAt is when the bucket will be full again.
	fullAt time.Time
	// suppressed counts the lines suppressed since the last written one. latest writes the
	// newest of them when timer fires.
	suppressed int
	latest     func(suppressed int)
	timer      *time.Timer
}

func newLimiter() *limiter { return &limiter{messages: map[message]*tokenBucket{}} }

// bucketOf returns the state of a message. The caller holds the lock.
func (l *limiter) bucketOf(m message) *tokenBucket {
	if r := l.messages[m]; r != nil {
		return r
	}
	if len(l.messages) >= messagesMax {
		l.forget()
	}
	if len(l.messages) >= messagesMax {
		m = message{} // the overflow shares one bucket
		if r := l.messages[m]; r != nil {
			return r
		}
	}
	r := &tokenBucket{}
	l.messages[m] = r
	return r
}

// forget drops the buckets that are full again.
func (l *limiter) forget() {
	for m, r := range l.messages {
		if r.suppressed == 0 && time.Now().After(r.fullAt) {
			delete(l.messages, m)
		}
	}
}

// pass calls write(0) if m is within its rate limit. Otherwise it later calls only the
// newest write, with the number of lines suppressed before it.
func (l *limiter) pass(m message, write func(suppressed int)) {
	l.mu.Lock()
	r := l.bucketOf(m)
	wait := r.wait()
	if wait <= 0 && r.suppressed == 0 {
		r.take()
		l.mu.Unlock()
		write(0)
		return
	}
	defer l.mu.Unlock()
	if r.suppressed > 0 {
		l.repeated.Add(1) // the one before this is not the latest any more
	}
	r.suppressed++
	r.latest = write
	if r.timer == nil {
		r.timer = time.AfterFunc(wait, func() { l.catchUp(r) })
	}
}

// catchUp writes the newest suppressed line.
func (l *limiter) catchUp(r *tokenBucket) {
	l.mu.Lock()
	suppressed, write := r.suppressed, r.latest
	r.suppressed, r.latest, r.timer = 0, nil, nil
	r.take()
	l.mu.Unlock()
	if suppressed > 0 {
		write(suppressed - 1)
	}
}

// flush writes each message's newest suppressed line.
func (l *limiter) flush() {
	l.mu.Lock()
	var late []*tokenBucket
	for _, r := range l.messages {
		if r.timer != nil && r.timer.Stop() {
			late = append(late, r)
		}
	}
	l.mu.Unlock()
	for _, r := range late {
		l.catchUp(r)
	}
}

// wait returns how long it takes until a line is allowed.
func (r *tokenBucket) wait() time.Duration {
	return time.Until(r.fullAt.Add(-(burstMax - 1) * refillInterval))
}

// take counts a line against the limit.
func (r *tokenBucket) take() {
	if now := time.Now(); r.fullAt.Before(now) {
		r.fullAt = now
	}
	r.fullAt = r.fullAt.Add(refillInterval)
}

// Limit wraps next in a rate limit per message. It is for processes without a Log.
func Limit(next slog.Handler) slog.Handler { return &limited{next, newLimiter()} }

// limited is a rate-limited handler.
type limited struct {
	next  slog.Handler
	limit *limiter
}

var _ slog.Handler = (*limited)(nil)

// Enabled implements slog.Handler.
func (h *limited) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h *limited) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelInfo {
		return h.next.Handle(ctx, r)
	}
	ctx = context.WithoutCancel(ctx)
	h.limit.pass(message{r.Level, r.Message}, func(suppressed int) {
		if suppressed > 0 {
			r = r.Clone()
			r.AddAttrs(slog.Int("left_out_before", suppressed))
		}
		_ = h.next.Handle(ctx, r) // the Log takes everything
	})
	return nil
}

// WithAttrs implements slog.Handler.
func (h *limited) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &limited{h.next.WithAttrs(attrs), h.limit}
}

// WithGroup implements slog.Handler.
func (h *limited) WithGroup(name string) slog.Handler {
	return &limited{h.next.WithGroup(name), h.limit}
}
