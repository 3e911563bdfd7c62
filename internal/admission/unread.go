package admission

import (
	"context"
	"time"
)

// Unread has the memory for the events of a watch stream, from before they are queued until they
// are sent. It is not safe for concurrent use.
type Unread struct {
	hold *Hold
	// queued are the bytes in the stream's queue, sending those that its API may still have. held
	// is the amount of hold.
	queued, sending, held int64
	// shared is the part of the last response that other streams have reserved. stalled is that
	// of all responses, once they count for this stream alone. unread is the time without progress.
	shared, stalled int64
	unread          time.Duration
	// granted is the memory that the stream has waited for, until its next response.
	granted *Hold
}

const (
	// Up to shortEventBytes of a stream are not recorded: the number of streams bounds these.
	shortEventBytes = 4 << 10
	// SendBufferBytes is the most that an API keeps of the responses before the last one.
	SendBufferBytes = 32 << 10
	// grantedFor is how long memory stays reserved for a response. Its watch may have ended.
	grantedFor = 5 * time.Second
	// A stream gives back its queue after slowAfter without progress, once streams hold one part in
	// crowdedDivisor of the memory. Until then the queue protects its events from a compaction.
	slowAfter      = 2 * TickInterval
	crowdedDivisor = 4
)

type sharingKey struct{}

// WithSharedEvents returns the context for a stream whose API encodes events once for all streams.
func WithSharedEvents(ctx context.Context) context.Context {
	return context.WithValue(ctx, sharingKey{}, true)
}

// SharesEvents reports whether a context comes from WithSharedEvents.
func SharesEvents(ctx context.Context) bool { return ctx.Value(sharingKey{}) != nil }

// NewUnread returns the Unread of a caller's stream.
func (l *Ledger) NewUnread(ctx context.Context) Unread { return Unread{hold: l.Open(ctx, Events)} }

// Reserve reports whether a response may be queued. If not, the stream calls Await, and Grant.
func (u *Unread) Reserve(bytes int) bool {
	need := u.need() + int64(bytes)
	if u.granted == nil && need > shortEventBytes {
		if !u.hold.Try(need - u.held) {
			return false
		}
		u.held = need
	}
	u.queued += int64(bytes)
	u.settle()
	u.granted.Release()
	u.granted = nil
	return true
}

// Await waits for the memory of a response, or until ctx ends. It may run beside other methods.
func (u *Unread) Await(ctx context.Context, bytes int) (*Hold, error) {
	l := u.hold.account.ledger
	h := &Hold{book: u.hold.book, account: u.hold.account, conn: u.hold.conn}
	if err := h.Await(ctx, h.conn, min(int64(bytes), l.Size(Events)/2)); err != nil {
		return nil, err
	}
	time.AfterFunc(grantedFor, h.Release)
	return h, nil
}

// Grant takes the result of Await. The next Reserve succeeds, even for a longer response.
func (u *Unread) Grant(h *Hold) { u.granted = h }

// Dropped notes that a response has left the queue, and is not sent.
func (u *Unread) Dropped(bytes int) {
	u.queued -= int64(bytes)
	u.settle()
}

// Sending notes that the API has taken a response from the queue. It copies a short one, even if
// streams share that, and so have reserved less.
func (u *Unread) Sending(bytes, reserved int) {
	u.sending = min(u.sending, SendBufferBytes) + int64(reserved)
	u.shared, u.stalled, u.unread = int64(bytes-reserved), 0, 0
	if bytes <= 2*SendBufferBytes {
		u.sending, u.shared = u.sending+u.shared, 0
	}
	u.Dropped(reserved)
}

// Sent notes that the API has sent all that it has taken.
func (u *Unread) Sent() {
	u.sending, u.shared, u.stalled, u.unread = 0, 0, 0, 0
	u.settle()
}

// Tick is called every TickInterval. A stream that is not read keeps events in memory after those
// that shared them have sent theirs, so it counts them whole. inQueue returns the bytes of its
// queue that others have reserved.
func (u *Unread) Tick(inQueue func() int) {
	if u.queued+u.sending == 0 {
		return
	}
	if u.unread += TickInterval; u.unread >= stalledMaxIfShort {
		u.stalled = max(u.shared+int64(inQueue()), 0)
		u.settle()
	}
}

// MustGiveBack reports whether the stream should drop its queue, and read those events later.
func (u *Unread) MustGiveBack() bool {
	if u.queued == 0 || u.unread < slowAfter {
		return false
	}
	l, b := u.hold.account.ledger, u.hold.book
	l.mu.Lock()
	defer l.mu.Unlock()
	return b.total > b.size/crowdedDivisor
}

// GaveBack notes that it has done so. As long as streams free memory this way, none ends for it.
func (u *Unread) GaveBack() {
	l := u.hold.account.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	l.eventsGrace = slowAfter + 2*TickInterval
}

func (u *Unread) need() int64 { return u.queued + u.sending + u.stalled }

// Close releases all. No other call may follow.
func (u *Unread) Close() {
	u.hold.Release()
	u.granted.Release()
}

func (u *Unread) settle() {
	need := u.need()
	if need <= shortEventBytes {
		need = 0
	}
	if need != u.held {
		u.held = need
		u.hold.Set(need)
	}
}
