package node

import (
	"context"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
)

// EtcdMetrics returns the node's metrics with etcd's names and meaning, for etcd's
// dashboards and alerts. etcd has one Raft group; here the leader is the system
// shard's, and log entries are counted over all shards of the node. It collects nothing
// after Stop, which must not run at the same time.
func (n *Node) EtcdMetrics() prometheus.Collector { return etcdCollector{n} }

type etcdCollector struct{ n *Node }

var _ prometheus.Collector = etcdCollector{}

// etcdMetrics lists the metrics declared with declareEtcds.
var etcdMetrics []metric

// declareEtcds makes a metric. Some of etcd's gauges end in _total.
func declareEtcds(
	kind prometheus.ValueType, name, help string, labels ...string,
) metric {
	m := metric{prometheus.NewDesc("etcd_"+name, help, labels, nil), kind}
	etcdMetrics = append(etcdMetrics, m)
	return m
}

const (
	counter = prometheus.CounterValue
	gauge   = prometheus.GaugeValue
)

var (
	etcdServerID = declareEtcds(gauge, "server_id",
		"1 for the id of the node, in hexadecimal.", "server_id")
	etcdHasLeader = declareEtcds(gauge, "server_has_leader",
		"1 if this node knows the leader of each of its shards and of the system shard, else 0.")
	etcdIsLeader = declareEtcds(gauge, "server_is_leader",
		"1 if this node leads the system shard, else 0.")
	etcdLeaderChanges = declareEtcds(counter, "server_leader_changes_seen_total",
		"Times that this node saw the system shard get a leader.")
	etcdCommitted = declareEtcds(gauge, "server_proposals_committed_total",
		"Committed log entries, over all shards of this node.")
	etcdApplied = declareEtcds(gauge, "server_proposals_applied_total",
		"Applied log entries, over all shards of this node.")
	etcdPending = declareEtcds(gauge, "server_proposals_pending",
		"Transactions that wait in leaders on this node.")
	etcdFailed = declareEtcds(counter, "server_proposals_failed_total",
		"Writes of this node's clients that failed without a leader or in time.")
	etcdQuota = declareEtcds(gauge, "server_quota_backend_bytes",
		"Size of the stored data above which this node refuses writes: the quota, or what the "+
			"disk has room for.")
	etcdSize = declareEtcds(gauge, "mvcc_db_total_size_in_bytes",
		"Bytes that the engine takes on disk.")
	etcdSizeInUse = declareEtcds(gauge, "mvcc_db_total_size_in_use_in_bytes",
		"Bytes of them that are not garbage.")
)

var (
	etcdIsLearner = declareEtcds(gauge, "server_is_learner",
		"1 if this node is a learner, else 0.")
	etcdFailedReads = declareEtcds(counter, "server_read_indexes_failed_total",
		"Linearizable reads of this node's clients that found no leader or timed out.")
	etcdSlowApplies = declareEtcds(counter, "server_slow_apply_total",
		"Batches of applied entries that took the storage engine over 100 ms.")
	etcdLostHeartbeats = declareEtcds(counter, "server_heartbeat_send_failures_total",
		"Heartbeats that could not be sent.")
	etcdReceiving = declareEtcds(gauge, "server_snapshot_apply_in_progress_total",
		"Snapshots of shards that this node is receiving or installing.")
	etcdPuts    = declareEtcds(counter, "mvcc_put_total", "Keys put in this node's replicas.")
	etcdDeletes = declareEtcds(counter, "mvcc_delete_total",
		"Keys deleted from this node's replicas.")
	etcdRanges = declareEtcds(counter, "mvcc_range_total", "Reads that this node has answered.")
	etcdTxns   = declareEtcds(counter, "mvcc_txn_total",
		"Transactions of several compares or operations that this node has answered.")
	etcdOpenReads = declareEtcds(gauge, "mvcc_db_open_read_transactions",
		"Open snapshots of the storage engine.")
	etcdLogBytes = declareEtcds(gauge, "disk_wal_write_bytes_total",
		"Bytes appended to the Raft log.")
	etcdDefragmenting = declareEtcds(gauge, "disk_defrag_inflight",
		"1 while this node rewrites its data to get below its quota, else 0.")
)

// etcd calls these debugging metrics, but dashboards show them.
var (
	etcdRevision = declareEtcds(gauge, "debugging_mvcc_current_revision",
		"Highest revision that this node has applied.")
	etcdCompacted = declareEtcds(gauge, "debugging_mvcc_compact_revision",
		"Highest revision up to which history was deleted.")
	etcdKeys     = declareEtcds(gauge, "debugging_mvcc_keys_total", "Keys in this node's replicas.")
	etcdPutBytes = declareEtcds(gauge, "debugging_mvcc_total_put_size_in_bytes",
		"Bytes of the keys and values put in this node's replicas.")
	etcdSwept = declareEtcds(counter, "debugging_mvcc_db_compaction_keys_total",
		"Versions that this node's replicas have deleted after compactions.")
	etcdStreams = declareEtcds(gauge, "debugging_mvcc_watch_stream_total",
		"Open streams of watches.")
	etcdWatches     = declareEtcds(gauge, "debugging_mvcc_watcher_total", "Open watches.")
	etcdSlowWatches = declareEtcds(gauge, "debugging_mvcc_slow_watcher_total",
		"Watches that are behind.")
	etcdEvents = declareEtcds(counter, "debugging_mvcc_events_total",
		"Events delivered to watches.")
	etcdLeasesGranted = declareEtcds(counter, "debugging_lease_granted_total",
		"Leases granted while this node led the system shard.")
	etcdLeasesRenewed = declareEtcds(counter, "debugging_lease_renewed_total",
		"Leases kept alive while this node led the system shard.")
	etcdLeasesRevoked = declareEtcds(counter, "debugging_lease_revoked_total",
		"Leases that were revoked or expired while this node led the system shard.")
	etcdLeasesExpired = declareEtcds(counter, "debugging_server_lease_expired_total",
		"Leases that expired while this node led the system shard.")
)

var (
	etcdKnownPeers = declareEtcds(gauge, "network_known_peers",
		"1 for each member of the cluster.", "Local", "Remote")
	etcdActivePeers = declareEtcds(gauge, "network_active_peers",
		"1 for each peer that messages can be sent to.", "Local", "Remote")
	etcdPeerSent = declareEtcds(counter, "network_peer_sent_bytes_total",
		"Bytes sent to a peer.", "To")
	etcdPeerReceived = declareEtcds(counter, "network_peer_received_bytes_total",
		"Bytes received from a peer.", "From")
	etcdPeerSentFailures = declareEtcds(counter, "network_peer_sent_failures_total",
		"Messages to a peer that were not sent.", "To")
	etcdPeerReceivedFailures = declareEtcds(counter, "network_peer_received_failures_total",
		"Messages of a peer that could not be read.", "From")
)

// etcdLogSync has the same values as miruvor_log_sync_seconds.
var etcdLogSync = prometheus.NewDesc("etcd_disk_wal_fsync_duration_seconds",
	"Time of a sync of the Raft log to stable storage, in seconds.", nil, nil)

// memberLabel returns a member's ID in etcd's format.
func memberLabel(id kv.NodeID) string { return strconv.FormatUint(uint64(id), 16) }

// Describe implements prometheus.Collector.
func (c etcdCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, m := range etcdMetrics {
		ch <- m.desc
	}
	ch <- etcdLogSync
	c.n.measured.commits.Describe(ch)
	c.n.measured.roundTrips.Describe(ch)
	c.n.measured.leaseTTLs.Describe(ch)
	c.n.measured.snapshots.Describe(ch)
}

// Collect implements prometheus.Collector.
func (c etcdCollector) Collect(ch chan<- prometheus.Metric) {
	select {
	case <-c.n.stopped:
		return
	default:
	}
	out := sink{ch}
	standing := c.n.Standing()
	total := etcdTotals{hasLeader: standing.Leader != 0, revision: c.n.answered.Get()}
	ctx, cancel := context.WithTimeout(c.n.stopping, loadMax)
	defer cancel()
	for _, t := range c.n.threads.get() {
		if !t.call(ctx, func(_ wire.Instant, w *worker.Worker) { total.add(w.Load()) }) {
			return
		}
	}
	out.etcdTotals(&total)
	if h := c.n.hub.Load(); h != nil {
		load, ok := h.load()
		if !ok {
			return
		}
		out.etcdWatches(&load)
	}
	own := memberLabel(standing.Node)
	out.put(etcdServerID, 1, own)
	out.put(etcdIsLeader, number(standing.Leader == standing.Node))
	if st, err := c.n.Status(ctx); err == nil {
		out.put(etcdIsLearner, number(st.IsLearner()))
		for i := range st.Nodes {
			out.put(etcdKnownPeers, 1, own, memberLabel(st.Nodes[i].ID))
		}
	}
	if m := c.n.space.last.Load(); m != nil {
		out.etcdSpace(m)
	}
	for _, p := range c.n.transport.Peers() {
		out.etcdPeer(own, &p)
	}
	ofLog := c.n.raftlog.Metrics()
	out.syncs(etcdLogSync, ofLog)
	out.put(etcdLogBytes, ofLog["appended_bytes_total"])
	out.put(etcdOpenReads, c.n.engine.Metrics()["snapshots"])
	out.put(etcdDefragmenting, number(c.n.space.defragmentation.isRunning()))
	out.etcdMeasured(c.n.measured)
}

func (s sink) etcdMeasured(m *measured) {
	s.put(etcdLeaderChanges, float64(m.leaderChanges.Load()))
	s.put(etcdFailed, float64(m.failedWrites.Load()))
	s.put(etcdFailedReads, float64(m.failedReads.Load()))
	s.put(etcdRanges, float64(m.ranges.Load()))
	s.put(etcdTxns, float64(m.txns.Load()))
	s.put(etcdSlowApplies, float64(m.slowCommits.Load()))
	s.put(etcdLostHeartbeats, float64(m.lostHeartbeats.Load()))
	s.put(etcdReceiving, float64(m.receiving.Load()))
	m.commits.Collect(s.ch)
	m.roundTrips.Collect(s.ch)
	m.leaseTTLs.Collect(s.ch)
	m.snapshots.Collect(s.ch)
}

// etcdTotals are numbers over all shards of a node.
type etcdTotals struct {
	hasLeader                      bool
	committed, applied             uint64
	pending                        int
	revision, compacted            kv.Revision
	keys                           int64
	puts, putBytes, deletes, swept uint64
	// These count leases.
	granted, keptAlive, revoked, outlived uint64
}

func (t *etcdTotals) add(l worker.Load) {
	for i := range l.Shards {
		s := &l.Shards[i]
		t.hasLeader = t.hasLeader && s.Leader != 0
		t.committed += s.Commit
		t.applied += s.Applied
		t.pending += s.Txns
		t.swept += uint64(s.SweptVersions)
		t.revision = max(t.revision, s.Revision)
		t.compacted = max(t.compacted, s.Compacted)
	}
	t.keys += l.Keys
	t.puts += l.Written.Puts
	t.putBytes += l.Written.PutBytes
	t.deletes += l.Written.Deletes
	t.revoked += l.Leases.Revoked
	t.granted += l.Leases.Granted
	t.keptAlive += l.Leases.Renewed
	t.outlived += l.Leases.Expired
}

func (s sink) etcdTotals(t *etcdTotals) {
	s.put(etcdHasLeader, number(t.hasLeader))
	s.put(etcdCommitted, float64(t.committed))
	s.put(etcdApplied, float64(t.applied))
	s.put(etcdPending, float64(t.pending))
	s.put(etcdRevision, float64(t.revision))
	s.put(etcdCompacted, float64(t.compacted))
	s.put(etcdKeys, float64(t.keys))
	s.put(etcdPuts, float64(t.puts))
	s.put(etcdPutBytes, float64(t.putBytes))
	s.put(etcdDeletes, float64(t.deletes))
	s.put(etcdSwept, float64(t.swept))
	s.put(etcdLeasesRevoked, float64(t.revoked))
	s.put(etcdLeasesGranted, float64(t.granted))
	s.put(etcdLeasesRenewed, float64(t.keptAlive))
	s.put(etcdLeasesExpired, float64(t.outlived))
}

func (s sink) etcdWatches(l *watch.Load) {
	s.put(etcdStreams, float64(l.Streams))
	s.put(etcdWatches, float64(l.Watches))
	s.put(etcdSlowWatches, float64(l.Slow))
	s.put(etcdEvents, float64(l.Events))
}

func (s sink) etcdSpace(m *measurement) {
	s.put(etcdSize, float64(m.usedBytes))
	s.put(etcdSizeInUse, float64(m.inUseBytes))
	if room := m.room(); room > 0 {
		s.put(etcdQuota, float64(room))
	}
}

// room returns the maximum size of the stored data, 0 if nothing limits it.
//
// etcd's alert fires at 95% of this size. Other files may fill the disk although the
// data could still double. So with less than 5% of the disk free, the free share of
// room is reported as no more than the disk's.
func (m *measurement) room() int64 {
	room := m.quotaBytes
	if m.freeBytes > 0 {
		left, whole := max(m.freeBytes-m.reserveBytes, 0), m.totalBytes-m.reserveBytes
		if left < whole/20 {
			left = int64(float64(m.usedBytes) * float64(left) / float64(whole))
		}
		disk := max(m.usedBytes+left, 1)
		if room == 0 || disk < room {
			room = disk
		}
	}
	return room
}

func (s sink) etcdPeer(own string, p *transport.PeerStatus) {
	peer := memberLabel(p.Node.ID)
	s.put(etcdActivePeers, number(p.Connected), own, peer)
	s.put(etcdPeerSent, float64(p.Counters.BytesSent), peer)
	s.put(etcdPeerReceived, float64(p.Counters.BytesReceived), peer)
	s.put(etcdPeerSentFailures, float64(p.Counters.Dropped), peer)
	s.put(etcdPeerReceivedFailures, float64(p.Counters.Malformed), peer)
}
