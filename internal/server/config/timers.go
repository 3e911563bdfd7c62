package config

import (
	"cmp"
	"time"

	"github.com/miruvor/miruvor/internal/core/timing"
)

// checkTimers checks the election timeout and the heartbeat interval, and lets the default request
// timeout follow them.
func (r *resolver) checkTimers() {
	t := &r.Timers
	if r.AsEtcd {
		t.Election = cmp.Or(t.Election, timing.ElectionDefault)
		t.Heartbeat = cmp.Or(t.Heartbeat, timing.HeartbeatDefault)
	}
	r.checkTimer("election-timeout", &t.Election, timing.ElectionMin, timing.ElectionMax)
	r.checkTimer("heartbeat-interval", &t.Heartbeat, timing.HeartbeatMin, timing.ElectionMax/5)
	if r.RequestTimeout == timing.RequestTimeoutDefault {
		r.RequestTimeout = t.RequestTimeout()
	}
}

func (r *resolver) checkTimer(flag string, value *time.Duration, least, most time.Duration) {
	if r.AsEtcd {
		fit(r, flag, value, min(max(*value, least), most))
	}
	r.refuseIf(*value < least || *value > most,
		"--%s is %v, it must be from %v to %v", flag, *value, least, most)
}
