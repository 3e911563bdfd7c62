package load

import (
	"context"
	"syscall"
	"time"

	"github.com/miruvor/miruvor/internal/loadgen"
)

// callTimeout is how long after the end of a run its calls must have returned.
const callTimeout = time.Minute

// Result is what a run measured.
type Result struct {
	Latency   loadgen.Histogram
	Elapsed   time.Duration
	ClientCPU time.Duration // user and system time of this process
}

// PerSecond returns the throughput.
func (r *Result) PerSecond() float64 { return float64(r.Latency.Count()) / r.Elapsed.Seconds() }

// Run sends a workload for some time, and waits for the calls in flight. The first call that
// fails or is answered wrongly ends it.
func (c *Client) Run(ctx context.Context, w *Workload, length time.Duration) (*Result, error) {
	ctx, cancel := context.WithTimeout(ctx, length+callTimeout)
	defer cancel()
	result := &Result{}
	do := c.caller(w, &result.Latency)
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
	result.Elapsed, result.ClientCPU = max(time.Since(began), length), ownCPU()-cpu
	return result, err
}

// caller returns the function that makes one call of a workload.
func (c *Client) caller(
	w *Workload, latency *loadgen.Histogram,
) func(context.Context, loadgen.Call) error {
	sources := newSources(c.shape, w.Clients)
	return func(ctx context.Context, call loadgen.Call) error {
		var request Request
		w.next(sources[call.Client], &request)
		answer, err := c.call(ctx, call.Client, &request)
		if err != nil {
			return err
		}
		latency.Add(time.Since(call.Start))
		if w.compacts && call.Number == 0 {
			_, err = c.clients[0].Compact(ctx, answer.Revision)
		}
		return err
	}
}

// ownCPU returns the user and system time of this process.
func ownCPU() time.Duration {
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) != nil {
		return 0
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
