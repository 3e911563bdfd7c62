// Package meter measures the requests of clients: who asked for which keys, how large the request
// was, and where its time went (decision 48).
//
//	API    Begin ───────────────────────────────── End ──┬─> tallies ──> Top
//	auth      BeginCall ── SetUser ──── Call.End         ├─> ring, log ──> Slow
//	node                     AddTiming     │             └─> traces, metrics
//	                                   audit log
//
// Package auth reports each call of the store. An API may enclose calls in one request, such as
// the pages of a list and their sending. Any other call is a request by itself.
//
// Invariants:
//
//  1. The meter never has a value, only sizes.
//  2. Its memory is bounded, but for an entry for each open watch. No label is a client's text.
//  3. A report has only what its Viewer may see.
package meter

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Node is the node whose clients are measured. Its methods are safe for concurrent use, and wait
// for no disk.
type Node interface {
	Cluster
	// NodeName returns the name of a node; 0 is this one.
	NodeName(id kv.NodeID) string
	// KnownRevision returns the highest revision that the node has heard of.
	KnownRevision() kv.Revision
	// TakeSyncs returns the latency of the log's syncs since the last call, 0 if there were none.
	TakeSyncs() (mean, longest time.Duration)
}

// Options configure New.
type Options struct {
	// A request is slow if it takes SlowRequest without sending, or SlowResponse with it.
	SlowRequest, SlowResponse time.Duration
	// Logger gets the slow requests.
	Logger *slog.Logger
	// Trace, unless it is nil, gets each request that has ended. It must not block.
	Trace func(*Request)
	// TenantRevision is Node.KnownRevision for a tenant. It may be nil.
	TenantRevision func(kv.ShardID) kv.Revision
	// Holders lists what callers hold of the node. It may be nil.
	Holders func() []kv.Holder
}

const (
	// WindowMax is how far Top and the latencies of syncs look back, in steps of periodLength.
	WindowMax    = time.Minute
	periodLength = 2 * time.Second
	periodsMax   = int(WindowMax / periodLength)
)

// Meter measures the requests of one node, and reports on those of all nodes. It is safe for
// concurrent use. Requests of a nil Meter are measured, but not recorded.
type Meter struct {
	node    Node
	opts    Options
	epoch   time.Time
	slow    slowLog
	streams streamSet
	stop    context.CancelFunc
	running sync.WaitGroup

	mu     sync.Mutex
	totals Totals
	// current is being counted. past are immutable, the oldest first.
	current *period
	past    []*period
}

// New starts a meter. The caller has to call Close.
func New(node Node, opts Options) *Meter {
	ctx, stop := context.WithCancel(context.Background())
	m := &Meter{node: node, opts: opts, epoch: time.Now(), stop: stop, current: newPeriod(0)}
	answerJSON(node, slowTopic, m.ownSlow)
	answerJSON(node, topTopic, m.ownTop)
	m.running.Go(func() {
		for ticks := time.Tick(periodLength); ; {
			select {
			case <-ticks:
				m.nextPeriod()
			case <-ctx.Done():
				return
			}
		}
	})
	return m
}

// Close stops the meter.
func (m *Meter) Close() {
	m.stop()
	m.running.Wait()
}

// Revision returns the highest revision of a tenant that the node has heard of, without waiting
// for a worker.
func (m *Meter) Revision(tenant kv.ShardID) kv.Revision {
	switch {
	case m == nil, tenant != kv.DefaultTenant && m.opts.TenantRevision == nil:
		return 0
	case tenant != kv.DefaultTenant:
		return m.opts.TenantRevision(tenant)
	}
	return m.node.KnownRevision()
}

// now returns a time to subtract from another. Reading only the monotonic clock halves the cost.
func (m *Meter) now() time.Duration {
	if m == nil {
		return time.Duration(time.Now().UnixNano())
	}
	return time.Since(m.epoch)
}

func (m *Meter) nextPeriod() {
	m.countEvents()
	m.slow.nextPeriod()
	m.slow.addSyncs(m.node.TakeSyncs())
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current.close()
	m.past = appendLast(m.past, m.current, periodsMax)
	m.current = newPeriod(m.now())
}

// record takes a request that has ended.
func (m *Meter) record(r *Request) {
	if m.opts.Trace != nil {
		m.opts.Trace(r)
	}
	if r.Operation == "" {
		return // it has not reached the store
	}
	t, prefix := r.tally(), r.Keys.prefix()
	m.mu.Lock()
	m.totals.add(r)
	m.current.count(r.Caller, r.Operation, prefix, &t)
	m.mu.Unlock()
	if m.isSlow(r) {
		m.recordSlow(r)
	}
}

// appendLast appends v, and drops the first element if there would be more than most.
func appendLast[T any](list []T, v T, most int) []T {
	return append(list[max(len(list)-most+1, 0):], v)
}

// Millis returns d in milliseconds, to the microsecond.
func Millis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
