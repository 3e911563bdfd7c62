package config

import (
	"cmp"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/server/tracing"
)

// slowRequestDefault is etcd's warning-apply-duration.
const slowRequestDefault = 100 * time.Millisecond

// meter returns the thresholds of slow requests. As in etcd, 0 is the default.
func (r *resolver) meter() meter.Options {
	r.atLeast("slow-request", r.SlowRequest, 0)
	r.atLeast("slow-response", r.SlowResponse, 0)
	slow := cmp.Or(r.SlowRequest, slowRequestDefault)
	return meter.Options{SlowRequest: slow, SlowResponse: cmp.Or(r.SlowResponse, 3*slow)}
}

func (r *resolver) tracing() tracing.Config {
	c := r.Tracing
	if !c.Enabled {
		return c
	}
	r.within("tracing-sampling-rate", c.SamplingRate, 0, tracing.SamplingRateMax)
	r.refuseIf(!strings.Contains(c.Address, ":"),
		"--tracing-address is %q, it must be host:port or a URL", c.Address)
	c.InstanceID = cmp.Or(c.InstanceID, r.Name)
	return c
}
