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
	// ranges counts the answered reads, txns the answered transactions other than single writes.
	ranges, txns atomic.Int64
	// failedReads is like failedWrites, for linearizable reads.
	failedReads atomic.Int64
	// slowCommits counts the commits that took over slowCommit.
	slowCommits atomic.Int64
	// lostHeartbeats counts the heartbeats that could not be sent.
	lostHeartbeats atomic.Int64
	// receiving is the number of snapshots that are being received or installed.
	receiving atomic.Int64
	// prefetched counts the versions that were read ahead.
	prefetched atomic.Int64
	// allocated is the highest revision that a worker has heard of.
	allocated kv.Highest
	// commits has the durations of commits to the engine, roundTrips the round-trip
	// times of heartbeats by node.
	commits    prometheus.Histogram
	roundTrips *prometheus.HistogramVec
	// leaseTTLs has the times to live of the leases that were granted through this node.
	leaseTTLs prometheus.Histogram
	// snapshots has the times to receive and install one.
	snapshots prometheus.Histogram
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
		snapshots: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "etcd_snap_db_save_total_duration_seconds",
			Help:    "Time to receive and install the snapshot of a shard, in seconds.",
			Buckets: prometheus.ExponentialBuckets(0.1, 2, 10),
		}),
		leaseTTLs: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "etcd_debugging_lease_ttl_total",
			Help:    "Time to live of the leases that this node's clients got, in seconds.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 24),
		}),
	}
}

// slowCommit is the default of etcd's warning-apply-duration.
const slowCommit = 100 * time.Millisecond

// commit commits a batch to the engine.
func (m *measured) commit(b engine.Batch) error {
	began := time.Now()
	err := b.Commit()
	took := time.Since(began)
	m.commits.Observe(took.Seconds())
	if took > slowCommit {
		m.slowCommits.Add(1)
	}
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

// beginSnapshot measures the receipt of a snapshot until end is called.
func (m *measured) beginSnapshot() (end func()) {
	m.receiving.Add(1)
	timer := prometheus.NewTimer(m.snapshots)
	return func() {
		timer.ObserveDuration()
		m.receiving.Add(-1)
	}
}

// observeDropped counts the heartbeats among messages that could not be sent.
func (m *measured) observeDropped(msgs []wire.Message) {
	for i := range msgs {
		r, shared := msgs[i].Raft, msgs[i].Heartbeats
		if r != nil && r.Msg.GetType() == raftpb.MsgHeartbeat || shared != nil && !shared.Answer {
			m.lostHeartbeats.Add(1)
		}
	}
}

// observeReply counts a request by its result.
func (m *measured) observeReply(req *worker.Request, r *worker.Reply, err error) {
	switch {
	case err != nil:
		m.observeFailure(req, err)
	case req.Range != nil:
		m.ranges.Add(1)
	case req.Txn != nil && len(req.Txn.Compares)+len(req.Txn.Success) > 1:
		m.txns.Add(1)
	case req.Lease != nil && req.Lease.Op == wire.LeaseGrant:
		m.leaseTTLs.Observe(float64(r.Lease.Lease.Granted))
	}
}

func (m *measured) observeFailure(req *worker.Request, err error) {
	unavailable := errors.Is(err, kv.ErrUncertain) || errors.Is(err, kv.ErrTimeout) ||
		errors.Is(err, kv.ErrNoLeader)
	switch {
	case !unavailable, req.Map != nil, req.Versions != nil:
	case req.Record != nil && req.Record.Name != kv.RecordAuth: // no client wrote it
	case req.Range == nil:
		m.failedWrites.Add(1)
	case !req.Range.Serializable:
		m.failedReads.Add(1)
	}
}
