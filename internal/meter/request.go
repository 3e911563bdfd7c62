package meter

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Caller is the client of a request. User is empty if nobody is authenticated.
type Caller struct {
	User, Address string
	Tenant        Tenant
}

// Tenant is where a request went. The zero Tenant is the default tenant.
type Tenant struct {
	Name string
	// Shard tells it from earlier tenants of that name.
	Shard kv.ShardID
}

// Request is the measurement of a request, and the context that carries it. Its methods are safe
// for concurrent use. Its fields may be read once it has ended.
type Request struct {
	context.Context
	// Method is the API's name for it. Header is set for requests of the HTTP API.
	Method string
	Header http.Header

	// Usage has the operation and the keys of the first call, and the sums of all.
	Usage
	Caller
	// Timing adds up to Took, unless calls have overlapped.
	Timing stopwatch.Timing
	Took   time.Duration

	// envelope is the Context, in the same allocation.
	envelope kv.Envelope
	meter    *Meter
	mu       sync.Mutex
	// served is the time until the first call has ended, and that in later ones.
	began, served time.Duration
	ended         bool
	failure       error
}

// From returns the request in ctx. Without one it returns nil, which ignores AddTiming, AddWait
// and SetUser.
func From(ctx context.Context) *Request {
	r, _ := kv.EnvelopeOf(ctx).Measurement.(*Request)
	return r
}

// Begin begins a request. The caller uses it as the context of its calls, and calls End once the
// response is sent.
func (m *Meter) Begin(ctx context.Context, method string) *Request {
	r := &Request{envelope: kv.Enclose(ctx), Method: method, meter: m, began: m.now()}
	r.Context, r.envelope.Measurement = &r.envelope, r
	return r
}

// Age returns the time since Begin.
func (r *Request) Age() time.Duration { return r.meter.now() - r.began }

// update runs f, unless there is no request or it has ended.
func (r *Request) update(f func()) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.ended {
		f()
	}
}

// SetUser names the authenticated user, and the tenant.
func (r *Request) SetUser(name string, in Tenant) {
	r.update(func() { r.User, r.Tenant = name, in })
}

// Fail sets the error, unless a call has failed.
func (r *Request) Fail(err error) {
	r.update(func() {
		if r.failure == nil {
			r.failure = err
		}
	})
}

// AddTiming adds the stages of a call within the node.
func (r *Request) AddTiming(t *stopwatch.Timing) { r.update(func() { r.Timing.Append(t) }) }

// AddWait counts the time since began as admission. Other time between calls counts as sending.
func (r *Request) AddWait(began time.Time) { r.update(func() { r.served += time.Since(began) }) }

// End records the request. It is called once.
func (r *Request) End() {
	r.update(func() {
		r.ended, r.Took = true, r.Age()
		r.served = min(r.served, r.Took) // calls may overlap
		r.Timing.Add(stopwatch.Wait{Stage: wire.StageAdmission}, r.served-r.Timing.Stages.Total())
		r.Timing.Add(stopwatch.Wait{Stage: wire.StageSending}, r.Took-r.served)
	})
	if r.meter != nil {
		r.meter.record(r)
	}
}

// Call is a call of the store.
type Call struct {
	request *Request
	// alone means that the request ends with the call.
	alone bool
	// began is the age of the request then, 0 for its first call.
	began time.Duration
}

// BeginCall begins a call, and returns its context. Outside a request it begins one of that name.
func (m *Meter) BeginCall(ctx context.Context, name string) (context.Context, Call) {
	var c Call
	r := From(ctx)
	r.update(func() {
		if c.request = r; r.Operation != "" {
			c.began = r.Age()
		}
	})
	if c.request != nil {
		return ctx, c
	}
	own := m.Begin(ctx, name)
	return own, Call{request: own, alone: true}
}

// User returns what SetUser was given.
func (c Call) User() (string, Tenant) {
	c.request.mu.Lock()
	defer c.request.mu.Unlock()
	return c.request.User, c.request.Tenant
}

// End ends the call, and returns its latency.
func (c Call) End(by Caller, u *Usage, err error) time.Duration {
	r := c.request
	took := r.Age() - c.began
	r.update(func() {
		r.Caller, r.failure, r.served = by, err, r.served+took
		r.add(u)
	})
	if c.alone {
		r.End()
	}
	return took
}
