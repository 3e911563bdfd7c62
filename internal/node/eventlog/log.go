// Package eventlog keeps the events of a cluster on each of its nodes, outside of Raft.
//
//	marked log message ──> Handler ──> queue ──> records <──> other nodes
//	                                               ├──> file
//	                                               └──> List
//
// Invariants:
//
//  1. Recording waits for no disk and no node. Listing waits for no disk and no quorum.
//  2. Each run of a process numbers its records, and nodes pass them on in that order. So one
//     number for each run says what a node has seen.
//  3. Records are dropped by their number, never by their age, and only for others of their kind.
//
// See docs/decisions/0062-events.md. A Log is safe for concurrent use.
package eventlog

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

// Cluster is a node's view of its cluster. Only Ask may block.
type Cluster interface {
	// Peers returns the other nodes.
	Peers() []kv.NodeID
	// NodeName returns the name of a node, and for 0 that of this one.
	NodeName(kv.NodeID) string
	// TenantName returns the name of the tenant that has a shard, or "".
	TenantName(kv.ShardID) string
	// Ask returns what Log.Answer returns on another node, or an error after about a second.
	Ask(ctx context.Context, node kv.NodeID, query []byte) ([]byte, error)
	// Now returns the time. It is corrected to the majority's if the node's clock is wrong.
	Now() (now time.Time, corrected bool)
}

// Log has the events that a node knows.
type Log struct {
	run   runID
	began time.Time
	queue queue
	// cluster and file are set by Open.
	cluster Cluster
	file    File
	saved   saved
	// crashed is set by Open too: see Crashed.
	crashed bool
	// unsaved and unshared have a token while there is work for save and share.
	unsaved, unshared chan struct{}

	recorded *prometheus.CounterVec
	failures prometheus.Counter

	mu      sync.Mutex
	records records
	// numbered counts the records of this run.
	numbered uint64
}

// New returns a Log that queues events until Open.
func New() *Log {
	l := &Log{
		run: runID(rand.Uint64() | 1), began: time.Now(), records: newRecords(),
		unsaved: make(chan struct{}, 1), unshared: make(chan struct{}, 1),
		recorded: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "miruvor_events_total", Help: "Events that this node has recorded.",
		}, []string{"kind"}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "miruvor_events_write_failures_total",
			Help: "Failed writes to the file of events. They are repeated.",
		}),
	}
	for _, kind := range event.Kinds() {
		l.recorded.WithLabelValues(kind)
	}
	return l
}

// Metrics returns the collectors of the log.
func (l *Log) Metrics() []prometheus.Collector {
	return []prometheus.Collector{l.recorded, l.failures}
}

// Open reads the file. It must precede Run, Answer and List. After an error the Log works in
// memory, and leaves the file as it is.
func (l *Log) Open(c Cluster, file File) error {
	l.cluster = c
	data, err := file.Read()
	if err != nil {
		return err
	}
	for r := range decode(data) {
		l.records.add(r)
		l.saved.lines++
	}
	l.file, l.saved.arrival = file, l.records.arrivals
	last := l.records.lastStartOrStop(c.NodeName(0))
	l.crashed = last != "" && last != event.Stops
	if last == event.Started {
		slog.New(l.Handler(slog.DiscardHandler)).Warn("the stop before was unclean", event.Node,
			"cause", "the process was killed or has crashed, or the machine has gone down")
	}
	return nil
}

// Crashed reports whether the run before this one was killed, or has stopped by itself.
func (l *Log) Crashed() bool { return l.crashed }

// Run saves the events and exchanges them with other nodes, until ctx ends.
func (l *Log) Run(ctx context.Context) {
	var sharing sync.WaitGroup
	sharing.Go(func() { l.share(ctx) })
	if l.file != nil {
		l.keepSaved(ctx)
	}
	sharing.Wait()
}

// lock locks l.mu, and makes records of the queued messages.
func (l *Log) lock() {
	l.mu.Lock()
	queued := l.queue.take()
	if len(queued) == 0 {
		return
	}
	now, corrected := l.cluster.Now()
	own := time.Now()
	for _, m := range queued {
		r := m.record
		l.numbered++
		r.Run, r.Number, r.Uptime = l.run, l.numbered, m.at.Sub(l.began)
		r.Time, r.Corrected = now.UTC().Add(m.at.Sub(own)), corrected
		r.By, r.Node = l.cluster.NodeName(0), l.cluster.NodeName(m.about)
		shard, _ := strconv.ParseUint(r.Details["shard"], 10, 64) // else it is no tenant's
		if name := l.cluster.TenantName(kv.ShardID(shard)); name != "" {
			r.Details["tenant"] = cmp.Or(r.Details["tenant"], name)
		}
		l.records.add(r)
	}
}

// Append adds an event to the file of a node that does not run. args are those of slog.Logger.Warn.
func Append(file File, node, text string, args ...any) error {
	said := slog.NewRecord(time.Now(), slog.LevelWarn, text, 0)
	said.Add(args...)
	r := parse(&said, nil).record
	r.Run, r.Number, r.Time, r.By, r.Node = runID(rand.Uint64()|1), 1, said.Time.UTC(), node, node
	return file.Append(encode([]record{r}), true)
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
