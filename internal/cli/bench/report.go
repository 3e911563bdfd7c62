package bench

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/loadgen"
)

// Report is what a load showed.
type Report struct {
	Work    Work     `json:"work"`
	Targets []string `json:"endpoints"`
	Clients int      `json:"clients"`
	Seconds float64  `json:"seconds"`
	// Operations has a line for gets and one for puts, if there were any.
	Operations []Operation `json:"operations"`
	// Errors counts failed operations by kind; they are in no other number.
	Errors map[string]int64 `json:"errors"`
	// Wrote is set if keys of the run may exist. Unsure is set if more may appear
	// later: their puts were not answered.
	Wrote  bool `json:"-"`
	Unsure bool `json:"-"`
}

// Operation is one kind of operation.
type Operation struct {
	Name      Work    `json:"name"`
	Done      int64   `json:"done"`
	PerSecond float64 `json:"per_second"`
	// Missing counts the reads among Done that found no key.
	Missing int64   `json:"missing,omitempty"`
	Latency Latency `json:"latency"`
}

// Latency is from the start of a call to the end of its response, in microseconds.
// Quantiles are exact to about 3%.
type Latency struct {
	MeanMicros int64 `json:"mean_us"`
	P50Micros  int64 `json:"p50_us"`
	P90Micros  int64 `json:"p90_us"`
	P99Micros  int64 `json:"p99_us"`
	P999Micros int64 `json:"p999_us"`
	MaxMicros  int64 `json:"max_us"`
}

// Done is how many operations succeeded.
func (r *Report) Done() int64 {
	sum := int64(0)
	for _, operation := range r.Operations {
		sum += operation.Done
	}
	return sum
}

// Failed is how many operations failed.
func (r *Report) Failed() int64 {
	sum := int64(0)
	for _, n := range r.Errors {
		sum += n
	}
	return sum
}

// tally is what the clients of a phase count.
type tally struct {
	gets, puts loadgen.Histogram
	// missing counts the reads that found no key.
	missing atomic.Int64
	// wrote is set once a put was sent, and unsure once the outcome of one is unknown.
	wrote, unsure atomic.Bool

	mu     sync.Mutex
	errors map[string]int64
}

func (t *tally) done(read, missing bool, latency time.Duration) {
	if !read {
		t.puts.Add(latency)
		return
	}
	t.gets.Add(latency)
	if missing {
		t.missing.Add(1)
	}
}

func (t *tally) failed(kind string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.errors == nil {
		t.errors = map[string]int64{}
	}
	t.errors[kind]++
}

// failures lists the kinds of errors, the most frequent first.
func (t *tally) failures() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	kinds := slices.SortedFunc(maps.Keys(t.errors), func(a, b string) int {
		return cmp.Or(cmp.Compare(t.errors[b], t.errors[a]), cmp.Compare(a, b))
	})
	for i, kind := range kinds {
		kinds[i] = fmt.Sprintf("%s (%d times)", kind, t.errors[kind])
	}
	return strings.Join(kinds, ", ")
}

func newReport(config *Config, t *tally, took time.Duration) Report {
	r := Report{
		Work: config.Work, Targets: config.Targets, Clients: config.Clients,
		Seconds: took.Seconds(), Operations: []Operation{}, Errors: map[string]int64{},
	}
	maps.Copy(r.Errors, t.errors)
	for _, kind := range []struct {
		name    Work
		taken   *loadgen.Histogram
		missing int64
	}{{Get, &t.gets, t.missing.Load()}, {Put, &t.puts, 0}} {
		if kind.taken.Count() > 0 {
			r.Operations = append(r.Operations, Operation{
				Name: kind.name, Done: kind.taken.Count(), Missing: kind.missing,
				PerSecond: float64(kind.taken.Count()) / took.Seconds(),
				Latency:   newLatency(kind.taken),
			})
		}
	}
	return r
}

func newLatency(h *loadgen.Histogram) Latency {
	return Latency{
		MeanMicros: h.Mean().Microseconds(),
		P50Micros:  h.Quantile(0.5).Microseconds(),
		P90Micros:  h.Quantile(0.9).Microseconds(),
		P99Micros:  h.Quantile(0.99).Microseconds(),
		P999Micros: h.Quantile(0.999).Microseconds(),
		MaxMicros:  h.Max().Microseconds(),
	}
}
