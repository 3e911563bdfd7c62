package grpcserver

import (
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// messageTimeout is how long a client may take to send the message of a unary call. The
// message counts in the Slot from its first byte on, at the expense of other calls.
const messageTimeout = 20 * time.Second

// startMessageTimers is called before the reader waits for more data. It starts timers
// for the unary calls whose messages are incomplete. Most calls are complete by then
// and need no timer.
func (c *conn) startMessageTimers() {
	for i, st := range c.in.newUnary {
		if st.handler.isPending() {
			st.startMessageTimer()
		}
		c.in.newUnary[i] = nil
	}
	c.in.newUnary = c.in.newUnary[:0]
}

func (st *stream) startMessageTimer() {
	st.input.mu.Lock()
	defer st.input.mu.Unlock()
	st.input.messageTimer = time.AfterFunc(messageTimeout, func() {
		st.fail(status.Errorf(codes.DeadlineExceeded,
			"the message did not come within %v", messageTimeout))
		st.conn.flush()
	})
}

// stopTimer stops messageTimer. in.mu is held.
func (in *input) stopTimer() {
	if in.messageTimer != nil {
		in.messageTimer.Stop()
	}
}
