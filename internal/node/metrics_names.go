package node

import (
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// metric is a metric of the node, declared once with its unit.
type metric struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

// metricSet has the metrics of a component, by the component's names for them.
type metricSet map[string]metric

// nodeMetrics lists the metrics declared with declare.
var nodeMetrics []metric

// declare declares a metric. It is a counter if its name ends in _total.
func declare(name, help string, labels ...string) metric {
	m := describe(name, help, labels...)
	nodeMetrics = append(nodeMetrics, m)
	return m
}

func describe(name, help string, labels ...string) metric {
	kind := prometheus.GaugeValue
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	return metric{prometheus.NewDesc("miruvor_"+name, help, labels, nil), kind}
}

var (
	clusterInfo = declare("cluster_info",
		"1, with the ID of the node's cluster in hexadecimal.", "cluster_id")
	failuresSurvived = declare("failures_survived",
		"How many more nodes may fail, whichever they are, while all shards keep a majority.")
	findingCount = declare("findings",
		"Faults of a node, as this node knows them.", "kind", "node")
	comparedBytes = declare("compared_bytes_total",
		"Bytes that the node has hashed to compare its replicas with the others.")
	scrubbedBytes = declare("scrubbed_bytes_total",
		"Bytes of data files that the node has read to verify their checksums.")
	cacheLimitBytes = declare("cache_limit_bytes",
		"Size up to which a cache may fill now. It follows the load.", "cache")
	replicasSetAside = declare("replicas_set_aside",
		"Files of replicas that differed from the majority, until an operator deletes them.")
	votingMembers = declare("voting_members",
		"Members of the cluster that are not learners, drained or leaving.")
	shardLeader = declare("shard_leader_node",
		"Node id of the shard's leader as this node knows it, 0 for none.", "shard")
	shardLeading = declare("shard_leading",
		"1 if this node leads the shard and serves it, else 0.", "shard")
	shardTerm    = declare("raft_term", "Raft term of the shard.", "shard")
	shardCommit  = declare("raft_commit_index", "Last committed log entry.", "shard")
	shardApplied = declare("raft_applied_index",
		"Last log entry that this replica has applied.", "shard")
	shardRevision = declare("shard_revision",
		"Highest revision that this replica has applied.", "shard")
	shardLag = declare("raft_follower_lag_entries",
		"Log entries that a replica lacks; reported by the leader only.", "shard", "node")
	shardRequests = declare("shard_requests",
		"Transactions and reads that wait in the shard's leader.", "shard")
	shardTxnBytes = declare("shard_queue_bytes",
		"Approximate bytes of the transactions that wait in the shard's leader.", "shard")
	shardBytes = declare("shard_bytes",
		"About what the shard's keys take on this node's disk. It is split at auto-split-bytes.",
		"shard")
	shardLoad = declare("shard_load",
		"Writes a second that this replica served lately, plus a quarter of its reads. "+
			"It may be split at auto-split-load.", "shard")
	shardLogBytes = declare("shard_log_bytes",
		"Bytes of the shard's entries in the Raft log.", "shard")
	shardCompacted = declare("shard_compacted_revision",
		"Compaction floor: the oldest revision that can be read, 0 for all.", "shard")
	shardSweeping = declare("shard_sweeping",
		"1 while this replica deletes compacted versions, else 0.", "shard")
	shardSweptVersions = declare("shard_swept_versions_total",
		"Versions deleted after compactions.", "shard")
	shardSweptBytes = declare("shard_swept_bytes_total",
		"Approximate bytes of keys and values deleted after compactions.", "shard")
	shardLocks = declare("shard_txn_locks",
		"Transactions over several shards that have locked keys of the shard.", "shard")
	shardLockWaiters = declare("shard_txn_lock_waiters",
		"Transactions and reads that wait for locked keys; reported by the leader only.", "shard")
	shardSettled = declare("shard_txn_settled_total",
		"Transactions over several shards that this node, as the leader of their primary "+
			"shard, gave up because nobody decided them for a second.", "shard")
)

var (
	workerCalls = declare("worker_requests",
		"Requests of this node's clients that are in progress.", "worker")
	workerReplicas = declare("worker_replicas",
		"Replicas of the worker: active, waiting for their turn to elect, idle or asleep.",
		"worker", "state")
	workerInbox = declare("worker_inbox_events",
		"Events that wait for a worker.", "worker")
	workerCrossed = declare("cross_shard_txns_total",
		"Transactions over several shards that clients began on this node.", "worker")
	workerCrossedAgain = declare("cross_shard_txn_restarts_total",
		"Restarts of transactions over several shards, after conflicts with others.", "worker")
	workerBatched = declare("cross_shard_txns_batched_total",
		"Transactions over several shards that this node ran in a batch with others.", "worker")
)

var (
	oracleServing = declare("oracle_serving",
		"1 if this node assigns the revisions of the cluster, else 0.")
	oracleLast = declare("oracle_last_revision",
		"Last assigned revision, 0 while this node assigns none.")
	oracleMark = declare("oracle_mark_revision",
		"Highest revision that may be assigned before the next mark is committed, "+
			"0 while this node assigns none.")
	oracleWaiting = declare("oracle_waiting_requests",
		"Requests for revisions that wait for a mark to be committed.")
)

// Only the system shard's leader manages leases: other nodes report none, and their
// counters do not change.
var (
	leasesHeld = declare("leases",
		"Leases that this node manages as the leader of the system shard.")
	leasesRevoking = declare("leases_revoking",
		"Leases that are being revoked, or have expired, and may still have keys.")
	leasesWaiting = declare("lease_waiting_requests",
		"Requests about leases that wait for the log.")
	leasesGranted = declare("leases_granted_total",
		"Leases granted here.")
	leasesKeptAlive = declare("lease_keep_alives_total",
		"Leases kept alive here.")
	leasesExpired = declare("leases_expired_total",
		"Leases that expired while this node managed them.")
	leaseCheckpoints = declare("lease_checkpoints_total",
		"Times that the remaining times of leases were logged for the next leader.")
)

var (
	watchStreams = declare("watch_streams", "Open streams of watches.")
	watchWatches = declare("watches", "Open watches.")
	watchSlow    = declare("watches_slow",
		"Watches that are behind: new, catching up, or not read by their clients.")
	watchQueueBytes = declare("watch_queue_bytes",
		"Approximate bytes of events that clients have not read yet.")
	watchEvents   = declare("watch_events_total", "Events delivered to watches.")
	watchCatchUps = declare("watch_catch_ups_total",
		"Times that a watch that was behind read its events from the history.")
)

var (
	peerConnected = declare("peer_connected",
		"1 if messages can be sent to the peer, else 0.", "node")
	peerDetour = declare("peer_detour",
		"1 if the peer is reached through another node only, else 0.", "node")
	bulkKeys = declare("bulk_keys",
		"Keys of the large transactions over several shards that are in progress.")
	bulkLimit = declare("bulk_limit_keys",
		"Maximum of these keys; it follows how many are completed a second.")
	bulkWaiting = declare("bulk_waiting_txns",
		"Large transactions over several shards that wait their turn.")
	bulkRefused = declare("bulk_refused_txns_total",
		"Large transactions over several shards that did not get their turn in time.")
	relayConnections = declare("relay_connections",
		"Connections of one peer to another that lead through this node.")
	relayBytes = declare("relay_bytes_total",
		"Bytes that passed through this node from one peer to another.")
	peerRoundTrip = declare("peer_round_trip_max_seconds",
		"Round trip to the farthest peer, up to a second.")
	electionTimeout = declare("election_timeout_seconds",
		"The election timeout in effect: the setting, or five times the longest round trip.")
	peerQueued = declare("peer_queued_messages",
		"Messages that wait to be sent to the peer.", "node")
	peerSentMessages = declare("peer_sent_messages_total",
		"Messages sent to the peer.", "node")
	peerSentFrames = declare("peer_sent_frames_total",
		"Frames sent to the peer, each a batch of messages.", "node")
	peerSentBytes = declare("peer_sent_bytes_total",
		"Bytes sent to the peer, snapshots included.", "node")
	peerReceivedMessages = declare("peer_received_messages_total",
		"Messages received from the peer.", "node")
	peerReceivedFrames = declare("peer_received_frames_total",
		"Frames received from the peer.", "node")
	peerReceivedBytes = declare("peer_received_bytes_total",
		"Bytes received from the peer, snapshots included.", "node")
	peerDropped = declare("peer_dropped_messages_total",
		"Messages to the peer that were certainly not sent.", "node")
	peerMalformed = declare("peer_malformed_messages_total",
		"Messages of the peer that could not be read.", "node")
	peerConnects = declare("peer_connects_total",
		"Connections made to the peer.", "node")
)

var (
	spaceUsed = declare("storage_used_bytes",
		"Bytes that the engine takes on disk.")
	spaceInUse = declare("storage_in_use_bytes",
		"Bytes of them that are not garbage. The quota counts these.")
	spaceQuota = declare("storage_quota_bytes",
		"Quota of miruvor_storage_in_use_bytes, 0 if only the disk limits it.")
	spaceFree = declare("storage_free_bytes",
		"Free bytes of the data directory's file system, 0 if there is none.")
	spaceReserve = declare("storage_reserve_bytes",
		"This node's disk counts as full when fewer bytes than this are free.")
	spaceFull = declare("storage_full",
		"1 while this node's disk is full or its quota is exceeded, else 0.")
	alarmRaised = declare("alarm",
		"1 for each alarm of the cluster that this node knows of.", "node", "kind")
)

// Only nodes with --backup-to have these.
var (
	backupTime = declare("backup_time_seconds",
		"When the last whole backup that this node knows of was begun, in seconds since 1970; "+
			"0 if there is none.")
	backupInterval = declare("backup_interval_seconds",
		"Time from the beginning of a backup to that of the next, as backup-every sets it.")
	backupBytes     = declare("backup_bytes", "Size of the last whole backup.")
	backupEncrypted = declare("backup_encrypted", "1 if this node encrypts its backups.")
	backupFailures  = declare("backup_failures_total", "Backups of this node that have failed.")
)

// startTook is reported for the parts log and engine.
var startTook = declare("start_seconds",
	"Time that it took to open a part of the storage at the start, in seconds.", "part")

// The node counts these for the engine and the log.
var (
	engineSlowWrites = declare("engine_slow_writes_total",
		"Operations on the engine's files that took over a second, and each further second.")
	engineBehind = declare("engine_behind_seconds_total",
		"Time in which the leaders here took no writes, because the engine was behind.")
	enginePrefetched = declare("engine_prefetched_total",
		"Versions that were read ahead, many at a time, because reads waited for the disk.")
	logSlowWrites = declare("log_slow_writes_total",
		"Writes and syncs of the Raft log that took over a second, and each further second.")
)

// engineMetrics declares the metrics of engine.Metrics.
var engineMetrics = declareSet("engine_", map[string]string{
	"disk_bytes":               "Bytes of the engine's files.",
	"memtable_bytes":           "Bytes of the memtables, which hold what is not flushed.",
	"tables":                   "Sorted tables on disk.",
	"l0_tables":                "Tables of the first level, which may overlap.",
	"read_amplification":       "Files and levels that a read may have to search.",
	"flushes_total":            "Memtables flushed.",
	"ingests_total":            "Snapshots of shards received from other nodes.",
	"ingested_tables_total":    "Tables that came with a snapshot.",
	"compactions_total":        "Compactions done.",
	"compactions_failed_total": "Compactions that failed.",
	"compaction_debt_bytes":    "Estimated bytes that compactions still have to rewrite.",
	"cache_bytes":              "Bytes of blocks in the cache.",
	"cache_hits_total":         "Blocks found in the cache.",
	"cache_misses_total":       "Blocks read from disk.",
	"filter_hits_total":        "Tables that a read skipped thanks to their filter.",
	"filter_misses_total":      "Tables that a read searched after asking their filter.",
	"snapshots":                "Open snapshots of the engine.",
	"iterators":                "Open iterators over tables.",
	"reclaims_total":           "Key ranges compacted to free the space of deleted keys.",
	"blob_files":               "Files of long values, apart from the tables with their keys.",
	"blob_file_bytes":          "Bytes of the files of long values.",
	"garbage_bytes":            "Estimated bytes of deleted keys that are not freed yet.",
	"write_stalls_total":       "Times that writes waited for flushes or compactions.",
	"background_errors_total":  "Failures in the engine's background work.",
	"corruptions_total":        "Blocks with a wrong checksum.",
})

// logMetrics declares the metrics of raftlog.Metrics, except its histogram.
var logMetrics = declareSet("log_", map[string]string{
	"syncs_total":           "Syncs of the Raft log to stable storage.",
	"batches_total":         "Batches appended to the log, each with the records of many shards.",
	"appended_bytes_total":  "Bytes appended to the log, rewritten ones included.",
	"rewritten_bytes_total": "Bytes of needed entries that were copied to free old segments.",
	"segments":              "Segments of the log.",
	"spare_segments":        "Empty segments kept for reuse.",
	"disk_bytes":            "Bytes of the log's segments.",
	"live_bytes":            "Bytes of the entries that are needed.",
	"live_ratio":            "Part of the log's bytes that is needed, 0 to 1.",
	"cache_bytes":           "Bytes of the entries kept in memory.",
})

func declareSet(prefix string, help map[string]string) metricSet {
	set := metricSet{}
	for name, text := range help {
		set[name] = describe(prefix+name, text)
	}
	return set
}

// logSync is the histogram of the log's sync times.
var logSync = prometheus.NewDesc("miruvor_log_sync_seconds",
	"Time of a sync of the Raft log to stable storage, in seconds.", nil, nil)

// Names of the histogram's parts in raftlog.Metrics.
const (
	logSyncSum    = "sync_seconds_sum"
	logSyncCount  = "sync_seconds_count"
	logSyncBucket = "sync_seconds_bucket{le="
)

// bucketBound returns the upper bound in the name of a histogram's bucket.
func bucketBound(name string) (seconds float64, ok bool) {
	quoted, ok := strings.CutPrefix(name, logSyncBucket)
	if !ok {
		return 0, false
	}
	text, err := strconv.Unquote(strings.TrimSuffix(quoted, "}"))
	if err != nil {
		return 0, false
	}
	seconds, err = strconv.ParseFloat(text, 64)
	return seconds, err == nil
}
