package transport

import (
	"sync"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// queue is a peer's bounded send queue. It is closed while the peer can't be reached:
// then put drops messages at once, so that no caller waits for a node that is down.
type queue struct {
	bytesMax, messagesMax int
	// ready wakes the sender when messages are added.
	ready chan struct{}

	mu    sync.Mutex
	open  bool
	msgs  []wire.Message
	bytes int
	// long holds long range responses. They have their own bound and low priority, so
	// that a burst of lists can't delay a leader's heartbeats.
	long      []wire.Message
	longBytes int
	// appends holds the Raft appends that overflowed quantumBytes. They share the bounds of msgs.
	appends appends
	// appendDeficit is how many bytes of appends must be sent before the next long response.
	appendDeficit int
}

// longResponseBytes is the size at which a range response counts as long.
const longResponseBytes = 256 << 10

// queuedBytesMax is the most that one message counts in a queue. One with the longest values must
// fit, and leave room for others.
const queuedBytesMax = 16 << 20

func queuedBytes(m *wire.Message) int { return min(m.SizeHint(), queuedBytesMax) }

func newQueue(l Limits) *queue {
	return &queue{
		bytesMax: l.QueueBytesMax, messagesMax: l.QueueMessagesMax,
		ready: make(chan struct{}, 1), open: true,
	}
}

// put adds messages up to the first that does not fit. It returns how many it has
// added.
func (q *queue) put(msgs []wire.Message) int {
	q.mu.Lock()
	taken := q.putLocked(msgs)
	q.mu.Unlock()
	if taken > 0 {
		q.wake()
	}
	return taken
}

func (q *queue) wake() {
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

func (q *queue) putLocked(msgs []wire.Message) int {
	if !q.open {
		return 0
	}
	for i, m := range msgs {
		size, answer := m.SizeHint(), m.Response
		if size >= longResponseBytes && answer != nil && answer.Range != nil {
			if q.longBytes+size <= 2*q.bytesMax {
				q.long, q.longBytes = append(q.long, m), q.longBytes+size
				continue
			}
			m = Refusal(answer)
			size = m.SizeHint()
		}
		switch size = min(size, queuedBytesMax); {
		case q.bytes+q.appends.bytes+size > q.bytesMax,
			len(q.msgs)+q.appends.count == q.messagesMax:
			return i
		case isAppend(&m) && (q.bytes+size > quantumBytes || q.appends.has(m.Raft.Shard)):
			q.appends.put(m)
		default:
			q.msgs, q.bytes = append(q.msgs, m), q.bytes+size
		}
	}
	return len(msgs)
}

// Refusal returns the short error that replaces a range response which does not fit in
// the queue. With no response at all, the caller would retry and add to the overload.
func Refusal(answer *wire.Response) wire.Message {
	return wire.Message{Response: &wire.Response{
		ID: answer.ID, Code: wire.CodeTooManyRequests,
		Text: kv.ErrTooManyRequests.Error() + ": too many answers are on their way",
	}}
}

// take dequeues all ordinary messages, one quantum of appends and at most one long
// response. Appends get at least half of the bandwidth. The queue reuses spare for the
// next messages.
func (q *queue) take(spare []wire.Message) []wire.Message {
	q.mu.Lock()
	defer q.mu.Unlock()
	waiting := q.appends.bytes
	msgs := q.appends.take(q.msgs, max(quantumBytes, q.bytes))
	q.msgs, q.bytes, q.appendDeficit = spare[:0], 0, q.appendDeficit-(waiting-q.appends.bytes)
	if len(q.long) > 0 && (q.appendDeficit <= 0 || q.appends.count == 0) {
		q.appendDeficit = q.long[0].SizeHint()
		msgs, q.longBytes = append(msgs, q.long[0]), q.longBytes-q.appendDeficit
		q.long[0] = wire.Message{}
		q.long = q.long[1:]
	}
	if len(q.long)+q.appends.count > 0 {
		q.wake()
	}
	return msgs
}

// close closes the queue, and removes and returns its messages.
func (q *queue) close() []wire.Message {
	q.mu.Lock()
	defer q.mu.Unlock()
	msgs := append(q.appends.take(q.msgs, q.appends.bytes), q.long...)
	q.open, q.msgs, q.bytes, q.long, q.longBytes = false, nil, 0, nil, 0
	return msgs
}

// reopen makes the queue take messages again.
func (q *queue) reopen() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.open = true
}

func (q *queue) isOpen() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.open
}

func (q *queue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.msgs) + q.appends.count + len(q.long)
}
