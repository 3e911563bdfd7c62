package node

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// wakeTimer wakes the goroutine of a state machine between two ticks.
type wakeTimer struct {
	*time.Timer
	at wire.Instant
}

func newWakeTimer(wake func()) *wakeTimer {
	return &wakeTimer{Timer: time.AfterFunc(time.Hour, wake)}
}

// set asks for a call of wake at a time, 0 for none. An earlier one may still come.
func (t *wakeTimer) set(now, at wire.Instant) {
	if at != 0 && at != t.at {
		t.Reset(time.Duration(at - now))
	}
	t.at = at
}
