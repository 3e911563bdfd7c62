package grpcserver

import "context"

// A client may keep sending on a stream that it does not read, until the window is full. While all
// streams have over queuedBytesMax waiting, such a stream ends at streamQueuedBytesMax.
const (
	queuedBytesMax       = 32 << 20
	streamQueuedBytesMax = 16 << 10
	// bufferBytes is the memory of an empty message in the queue.
	bufferBytes = 64
)

// countQueued adds (1) or removes (-1) a message that waits for a handler. input.mu is held.
func (st *stream) countQueued(b *buffer, sign int64) {
	if st.method.stream != nil && st.method != relayed {
		bytes := sign * int64(bufferBytes+len(b.bytes))
		st.input.queuedBytes += bytes
		st.conn.server.queuedBytes.Add(bytes)
	}
}

// checkQueued ends a stream that has too many bytes waiting, unless its client reads.
func (st *stream) checkQueued(bytes int64) {
	if bytes <= streamQueuedBytesMax || st.conn.server.queuedBytes.Load() <= queuedBytesMax {
		return
	}
	st.conn.mu.Lock()
	isUnread := st.stall != nil
	st.conn.mu.Unlock()
	if isUnread {
		st.endUnread()
	}
}

// dropQueued is called when a stream's handler has ended.
func (st *stream) dropQueued() {
	in := &st.input
	in.mu.Lock()
	defer in.mu.Unlock()
	st.conn.server.queuedBytes.Add(-in.queuedBytes)
	in.messages, in.queuedBytes, in.failure = nil, 0, context.Canceled
}
