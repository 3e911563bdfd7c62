package grpcserver

import (
	"context"
	"time"
)

// deadlineTimer runs at the earliest deadline that a connection's calls have had since it last ran.
// A client's calls mostly have one timeout, so few of them set it.
type deadlineTimer struct {
	timer *time.Timer
	// at is zero if the timer is not set.
	at time.Time
}

// expiryPause is the least time between two runs of a deadlineTimer, for each open stream. It
// bounds the work for a client whose many calls all expire at different times.
const expiryPause = 2 * time.Microsecond

func (d *deadlineTimer) stop() {
	if d.timer != nil {
		d.timer.Stop()
	}
}

// expireByLocked lets expire run at a deadline or before. Zero is no deadline. c.mu is held.
func (c *conn) expireByLocked(deadline time.Time) {
	d := &c.deadlines
	if deadline.IsZero() || !d.at.IsZero() && !deadline.Before(d.at) {
		return
	}
	d.stop()
	pause := time.Duration(len(c.streams)-1) * expiryPause
	d.at, d.timer = deadline, time.AfterFunc(max(time.Until(deadline), pause), c.expire)
}

// expire ends the contexts of the calls whose deadline has passed.
func (c *conn) expire() {
	var expired []*stream
	var next time.Time
	c.mu.Lock()
	now := time.Now()
	for _, st := range c.streams {
		switch {
		case st.deadline.IsZero():
		case !now.Before(st.deadline):
			expired = append(expired, st)
			st.wakeLocked()
		case next.IsZero() || st.deadline.Before(next):
			next = st.deadline
		}
	}
	c.deadlines.at = time.Time{}
	c.expireByLocked(next)
	c.mu.Unlock()
	for _, st := range expired {
		st.cancel(context.DeadlineExceeded)
	}
}
