package node

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// measured has the figures for etcd's metrics that no component counts by itself.
type measured struct {
	// leaderChanges counts the elections of the system shard's leader that were seen,
	// failedWrites the writes that failed without a leader or by a timeout.
	leaderChanges, failedWrites atomic.Int64
	// prefetched counts the versions that were read ahead.
	prefetched atomic.Int64
	// commits has the durations of commits to the engine, roundTrips the round-trip
	// times of heartbeats by node.
	commits    prometheus.Histogram
	roundTrips *prometheus.HistogramVec
}

func newMeasured() *measured {
	return &measured{
		commits: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "etcd_disk_backend_commit_duration_seconds",
			Help: "Time to commit a batch of applied entries to the storage engine, in seconds.",
			// etcd's begin at a millisecond: it syncs with each commit.
			Buckets: prometheus.ExponentialBuckets(0.0000625, 2, 18),
		}),
		roundTrips: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "etcd_network_peer_round_trip_time_seconds",
			Help: "Time from a heartbeat of a leader on this node to its answer, in seconds.",
			// The same as etcd's.
			Buckets: prometheus.ExponentialBuckets(0.0001, 2, 16),
		}, []string{"To"}),
	}
}

// commit commits a batch to the engine.
func (m *measured) commit(b engine.Batch) error {
	began := time.Now()
	err := b.Commit()
	m.commits.Observe(time.Since(began).Seconds())
	return err
}

// observeHeartbeat measures the round trip of a heartbeat, whose answer returns the
// time when it was sent. It reads the clock only for such an answer: that is a system
// call.
func (m *measured) observeHeartbeat(
	clock func() wire.Instant, from kv.NodeID, msg *wire.Message,
) {
	var sent wire.Instant
	switch r, shared := msg.Raft, msg.Heartbeats; {
	case r != nil && r.Msg.GetType() == raftpb.MsgHeartbeatResp:
		sent = r.Stamp
	case shared != nil && shared.Answer:
		sent = shared.Stamp
	}
	if sent == 0 {
		return
	}
	took := time.Duration(clock() - sent)
	m.roundTrips.WithLabelValues(memberLabel(from)).Observe(took.Seconds())
}

// observeLeader counts changes of the system shard's leader. before is nil at the
// start.
func (m *measured) observeLeader(before, now *worker.SystemState) {
	if now.Leader != 0 && (before == nil || before.Leader != now.Leader) {
		m.leaderChanges.Add(1)
	}
}

// observeReply counts writes that have failed.
func (m *measured) observeReply(req *worker.Request, err error) {
	if err == nil || req.Range != nil || req.Map != nil {
		return
	}
	for _, failure := range []error{kv.ErrUncertain, kv.ErrTimeout, kv.ErrNoLeader} {
		if errors.Is(err, failure) {
			m.failedWrites.Add(1)
			return
		}
	}
}
