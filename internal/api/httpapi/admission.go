package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/admission"
)

// limiters limit reads and writes, from the header of a request to the end of its
// response, with its body. Other requests (renewals of leases, watches, maintenance)
// are cheap or have to work under any load, and are not limited.
type limiters struct {
	reads, writes *admission.Port
	// lists wait for room in shards. Unsent pages don't count: a few slow clients would stop all.
	lists *admission.Waiters
}

// targetPart: under overload a request takes at most this part of its timeout here.
const targetPart = 10

func newLimiters(draining context.Context, requestTimeout time.Duration) limiters {
	target := requestTimeout / targetPart
	l := limiters{
		reads:  admission.NewPort(admission.ReadBytes, target, time.Now),
		writes: admission.NewPort(admission.WriteBytes, target, time.Now),
	}
	l.lists = admission.NewWaiters(draining, l.reads.Limiter().Bytes, requestTimeout)
	return l
}

// reading returns handle with the limit for reads.
func (a *api) reading(handle handler) handler { return a.limited(a.limiters.reads, handle) }

// writing returns handle with the limit for writes.
func (a *api) writing(handle handler) handler { return a.limited(a.limiters.writes, handle) }

// limited runs handle if the port admits the request.
func (a *api) limited(port *admission.Port, handle handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		body := a.bodyOf(r)
		arrivals := port.Admit(body)
		if arrivals == nil {
			calls, bytes := port.Limiter().Live()
			return fmt.Errorf("%w: %d are under way here, with %d bytes, which is as much as "+
				"is done in time", kv.ErrTooManyRequests, calls, bytes)
		}
		done := false // also if it panics
		defer func() { arrivals.Release(body, done) }()
		err := handle(w, r)
		done = isDone(r, err)
		return err
	}
}

// bodyOf returns the size of a request's body, or the largest allowed size if it is not
// known.
func (a *api) bodyOf(r *http.Request) int {
	most := int64(a.limits.RequestBytesMax)
	if r.ContentLength < 0 {
		return int(most)
	}
	return int(min(r.ContentLength, most))
}

// isDone reports whether the server could serve the request: its error, if any, is the
// client's.
func isDone(r *http.Request, err error) bool {
	if err == nil {
		return true
	}
	p, _ := problemOf(r, err)
	return p.Status < http.StatusInternalServerError && p.Status != http.StatusTooManyRequests
}
