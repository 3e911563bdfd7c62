package follow

import (
	"context"
	"errors"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// retryPauseMax is the longest pause after work that is a load for the source.
const retryPauseMax = 30 * time.Second

// pauseLimit returns up to what the pauses grow between tries that fail after so much work.
func pauseLimit(work time.Duration) time.Duration {
	return min(4*pollPause+pollShare*work, retryPauseMax)
}

// retries paces sessions. A poll that succeeds resets it.
type retries struct {
	backoff sched.Backoff
	// The next session begins at at, or when the record is past epoch.
	at    time.Time
	epoch uint64
	// stalls counts the watches that were given up, and so lets the next one take longer.
	stalls int
}

// awaitRetry waits until the next session may begin. It returns errSuperseded if the record changes
// first, so that no promotion waits.
func (d *driver) awaitRetry(ctx context.Context, r *record) error {
	for r.Epoch == d.retries.epoch && d.since(d.retries.at) < 0 {
		_, epoch := d.Mode()
		if epoch > r.Epoch || !d.leads() || !d.cfg.Runtime.Sleep(ctx, stepPause) {
			return errSuperseded
		}
	}
	return nil
}

// planRetry takes note of the end of a session. work is 0 if it has not reached the source.
func (s *session) planRetry(err error, work time.Duration) {
	r, limit := s.link.record, pauseLimit(work)
	switch {
	case err == nil || r == nil || errors.Is(err, errSuperseded):
		return
	case work == 0 || r.Fence != 0,
		s.tenant != nil && errors.Is(err, kv.ErrNoSpace): // checkLastSize spares the source
		limit = pollPause / 2
	}
	s.retries.epoch, s.retries.at = r.Epoch, s.cfg.Runtime.Now().Add(s.retries.backoff.Next(limit))
}

// reachesSource reports whether the last measurement of the lag has succeeded.
func (s *Store) reachesSource() (reaches bool) {
	s.progress.update(func() { reaches = s.progress.problems[taskLag] == "" })
	return reaches
}
