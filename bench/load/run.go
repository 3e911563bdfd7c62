package load

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/loadgen"
)

// callTimeout is how long after the end of a run its calls must have returned.
const callTimeout = time.Minute

// Result is what a run measured.
type Result struct {
	Latency   loadgen.Histogram
	Elapsed   time.Duration
	ClientCPU time.Duration // user and system time of this process
	// Timeouts and other Failures are counted with Shape.CountsFailures.
	Timeouts, Failures atomic.Int64
	// LastFailure is the error of the last of them.
	LastFailure atomic.Pointer[error]
}

// countFailure counts a failed call. It reports false for other errors, such as a wrong answer.
func (r *Result) countFailure(err error) bool {
	_, isEtcds := errors.AsType[rpctypes.EtcdError](err)
	switch code := status.Code(err); {
	case errors.Is(err, rpctypes.ErrTimeout), errors.Is(err, rpctypes.ErrTimeoutDueToLeaderFail),
		errors.Is(err, rpctypes.ErrTimeoutDueToConnectionLost), code == codes.DeadlineExceeded:
		r.Timeouts.Add(1)
	case isEtcds, code != codes.Unknown:
		r.Failures.Add(1)
	default:
		return false
	}
	return true
}

// PerSecond returns the throughput.
func (r *Result) PerSecond() float64 { return float64(r.Latency.Count()) / r.Elapsed.Seconds() }

// Run sends a workload for some time, and waits for the calls in flight. The first call that
// is answered wrongly ends it, and so does one that fails, unless failures are counted.
func (c *Client) Run(ctx context.Context, w *Workload, length time.Duration) (*Result, error) {
	ctx, cancel := context.WithTimeout(ctx, length+callTimeout)
	defer cancel()
	if w.IsIdle() {
		time.Sleep(length)
		return &Result{Elapsed: length}, ctx.Err()
	}
	result := &Result{}
	var watching *audience
	if w.watched {
		var err error
		if watching, err = c.watchAll(ctx); err != nil {
			return nil, err
		}
		defer watching.close()
	}
	do := c.caller(w, result, watching)
	if w.Watchers > 0 {
		f, err := c.watch(ctx, w, &result.Latency)
		if err != nil {
			return nil, err
		}
		defer f.close()
		do = f.put
	}
	cpu, began := ownCPU(), time.Now()
	err := loadgen.Plan{Clients: w.Clients, Rate: w.Rate, Duration: length}.Run(ctx, do)
	if err == nil && watching != nil {
		err = watching.await(ctx, result.Latency.Count())
	}
	result.Elapsed, result.ClientCPU = max(time.Since(began), length), ownCPU()-cpu
	return result, err
}

// caller returns the function that makes one call of a workload. watching may be nil.
func (c *Client) caller(
	w *Workload, result *Result, watching *audience,
) func(context.Context, loadgen.Call) error {
	sources := newSources(c.shape, w.Clients)
	return func(ctx context.Context, call loadgen.Call) error {
		answer, err := c.callOnce(ctx, w, call.Client, sources[call.Client])
		if err != nil {
			if c.shape.CountsFailures && result.countFailure(err) {
				result.LastFailure.Store(&err)
				return nil
			}
			return err
		}
		result.Latency.Add(time.Since(call.Start))
		if w.compacts && call.Number == 0 {
			revision := answer.Revision
			if watching != nil { // a later one could cancel a watch that lags
				revision = watching.revision
			}
			_, err = c.clients[0].Compact(ctx, revision)
		}
		return err
	}
}

func (c *Client) callOnce(ctx context.Context, w *Workload, client int, s *source) (Answer, error) {
	if w.ask != nil {
		return Answer{}, w.ask(&query{s, c.clients[client%len(c.clients)], c.fills}, ctx)
	}
	var request Request
	w.next(s, &request)
	return c.callBy(ctx, w.API, client, &request)
}

// ownCPU returns the user and system time of this process.
func ownCPU() time.Duration {
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) != nil {
		return 0
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
