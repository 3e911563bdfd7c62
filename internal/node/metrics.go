package node

import (
	"context"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/backup/archive"
	"github.com/miruvor/miruvor/internal/core/control"
	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
)

// Metrics returns the node's metrics for Prometheus. Collecting asks the workers and the other
// nodes, and reads counters, but no files. It collects nothing after Stop, which must not run
// at the same time.
func (n *Node) Metrics() prometheus.Collector { return collector{n} }

// loadMax bounds how long metrics wait for the workers.
const loadMax = 5 * time.Second

// collector collects a node's metrics.
type collector struct{ n *Node }

var _ prometheus.Collector = collector{}

// Describe implements prometheus.Collector.
func (c collector) Describe(ch chan<- *prometheus.Desc) {
	for _, m := range nodeMetrics {
		ch <- m.desc
	}
	for _, m := range engineMetrics {
		ch <- m.desc
	}
	for _, m := range logMetrics {
		ch <- m.desc
	}
	ch <- logSync
	for _, e := range c.n.limiters.all() {
		e.metrics.Describe(ch)
	}
}

// Collect implements prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	select {
	case <-c.n.stopped:
		return
	default:
	}
	out := sink{ch}
	out.put(clusterInfo, 1, c.n.Standing().Cluster.String())
	out.findings(c.n.self.ID, health.Kinds(), c.n.Findings())
	out.comparisons(c.n.comparer)
	out.caches(&c.n.cacheLimits)
	ctx, cancel := context.WithTimeout(c.n.stopping, loadMax)
	defer cancel()
	listed := map[kv.ShardID]bool{}
	for i, t := range c.n.threads.get() {
		var load worker.Load
		if !t.inspect(ctx, func(_ wire.Instant, w *worker.Worker) { load = w.Load() }) {
			if c.n.hasEngineFailed() {
				return
			}
			continue // its disk hangs
		}
		out.worker(i, &load, t.inbox.len())
		out.tenants(c.n.shards.Map(), load.Tenants)
		for i := range load.Shards {
			listed[load.Shards[i].ID] = true
		}
	}
	all := len(c.n.shards.Map().Shards) <= worker.ShardsListedMax
	isListed := func(shard kv.ShardID) bool { return all && !shard.IsTenant() || listed[shard] }
	if h := c.n.hub.Load(); h != nil {
		load, ok := h.load()
		if !ok {
			return
		}
		out.watches(&load)
	}
	out.sizes(&c.n.mapKeeper.sizes, isListed)
	out.put(tenantCount, float64(len(c.n.shards.Map().Tenants)))
	out.safety(ctx, c.n)
	out.space(c.n.space)
	out.alarms(c.n.withDiskAlarms(c.n.alarms()))
	out.backups(c.n.backups, c.n.cfg.Backups.Every)
	for _, p := range c.n.transport.Peers() {
		out.peer(&p)
	}
	out.put(peerRoundTrip, c.n.cfg.Timers.RoundTrip().Seconds())
	out.put(electionTimeout, c.n.cfg.Timers.Election().Seconds())
	open, bytes := c.n.transport.Relays()
	out.put(relayConnections, float64(open))
	out.put(relayBytes, float64(bytes))
	out.put(startTook, c.n.opened.log.Seconds(), "log")
	out.put(startTook, c.n.opened.engine.Seconds(), "engine")
	out.set(engineMetrics, c.n.engine.Metrics())
	out.put(engineSlowWrites, float64(c.n.disks.engine.slow.Load()))
	out.put(engineBehind, float64(c.n.space.behindCount.Load())*spacePause.Seconds())
	out.put(enginePrefetched, float64(c.n.measured.prefetched.Load()))
	out.log(c.n.raftlog.Metrics())
	out.put(logSlowWrites, float64(c.n.disks.log.slow.Load()))
	out.bulk(c.n.limiters.bulk)
	for shard, e := range c.n.limiters.all() {
		if isListed(shard) {
			e.metrics.Collect(ch)
		}
	}
}

// sink sends metrics to Prometheus.
type sink struct{ ch chan<- prometheus.Metric }

// survival is what metrics show of a verdict, and until when they repeat it.
type survival struct {
	failures int
	findings []kv.Finding
	until    time.Time
	// found are the node's own findings of that time. A new one calls for a new verdict.
	found health.Findings
}

// survivalPauses times assessPause is how long a survival is repeated: every node is scraped, and
// asks all others.
const survivalPauses = 10

func (s sink) safety(ctx context.Context, n *Node) {
	m, last := n.namedMap(), n.survival.Load()
	s.put(votingMembers, float64(m.Voters()))
	found := n.Findings()
	if last == nil || time.Now().After(last.until) || len(found.Without(last.found)) > 0 {
		reports, err := n.reports(ctx)
		if err != nil {
			return // its disk hangs
		}
		until := time.Now().Add(survivalPauses * assessPause(&m))
		v := verdict.Judge(&m, reports)
		last = &survival{v.Survives, v.Findings, until, found}
		n.survival.Store(last)
	}
	s.put(failuresSurvived, float64(last.failures))
	s.findings(n.self.ID, verdict.Kinds(), last.findings)
}

func (s sink) bulk(b *admission.Bulk) {
	keys, waiting := b.Stats()
	s.put(bulkKeys, float64(keys.Live))
	s.put(bulkLimit, float64(keys.Limit))
	s.put(bulkWaiting, float64(waiting))
	s.put(bulkRefused, float64(keys.Refused))
}

func (s sink) put(m metric, value float64, labels ...string) {
	s.ch <- prometheus.MustNewConstMetric(m.desc, m.kind, value, labels...)
}

func (s sink) backups(b *archive.Scheduler, interval time.Duration) {
	st := b.Status()
	if st == nil {
		return
	}
	last := 0.0
	if st.Time != nil {
		last = float64(st.Time.Unix())
	}
	s.put(backupEncrypted, number(st.Encrypted))
	s.put(backupTime, last)
	s.put(backupInterval, interval.Seconds())
	s.put(backupBytes, float64(st.Bytes))
	s.put(backupFailures, float64(b.Failures()))
}

func (s sink) sizes(z *shardSizes, isListed func(kv.ShardID) bool) {
	z.mu.Lock()
	defer z.mu.Unlock()
	for id, size := range z.known {
		if !isListed(id) {
			continue
		}
		s.put(shardBytes, float64(size.bytes), strconv.Itoa(int(id)))
		s.put(shardLoad, float64(size.traffic.Load()), strconv.Itoa(int(id)))
	}
}

func (s sink) worker(index int, l *worker.Load, inbox int) {
	label := strconv.Itoa(index)
	s.put(workerCalls, float64(l.Calls), label)
	s.put(workerInbox, float64(inbox), label)
	s.put(workerReplicas, float64(l.Replicas.Active), label, "active")
	s.put(workerReplicas, float64(l.Replicas.Waiting), label, "waiting")
	s.put(workerReplicas, float64(l.Replicas.Idle), label, "idle")
	s.put(workerReplicas, float64(l.Replicas.Asleep), label, "asleep")
	s.put(workerCrossed, float64(l.Coordinated), label)
	s.put(workerCrossedAgain, float64(l.CoordinatedAgain), label)
	s.put(workerBatched, float64(l.Batched), label)
	if l.Oracle.Here {
		s.oracle(&l.Oracle)
	}
	for i := range l.Shards {
		s.shard(&l.Shards[i])
		if l.Shards[i].ID == kv.SystemShard {
			s.leases(&l.Leases)
		}
	}
}

func (s sink) shard(l *worker.ShardLoad) {
	shard := l.ID.String()
	s.put(shardLeader, float64(l.Leader), shard)
	s.put(shardLeading, number(l.Leading), shard)
	s.put(shardTerm, float64(l.Term), shard)
	s.put(shardCommit, float64(l.Commit), shard)
	s.put(shardApplied, float64(l.Applied), shard)
	s.put(shardRevision, float64(l.Revision), shard)
	s.put(shardRequests, float64(l.Requests), shard)
	s.put(shardTxnBytes, float64(l.TxnBytes), shard)
	s.put(shardLogBytes, float64(l.LogBytes), shard)
	s.put(shardCompacted, float64(l.Compacted), shard)
	s.put(shardSweeping, number(l.Sweeping), shard)
	s.put(shardSweptVersions, float64(l.SweptVersions), shard)
	s.put(shardSweptBytes, float64(l.SweptBytes), shard)
	s.put(shardLocks, float64(l.Locks), shard)
	s.put(shardLockWaiters, float64(l.LockWaiters), shard)
	s.put(shardSettled, float64(l.Settled), shard)
	for _, r := range l.Replicas {
		s.put(shardLag, float64(r.Lag), shard, r.Node.String())
	}
}

func (s sink) oracle(l *control.OracleLoad) {
	s.put(oracleServing, number(l.Serving))
	s.put(oracleLast, float64(l.Last))
	s.put(oracleMark, float64(l.Mark))
	s.put(oracleWaiting, float64(l.Waiting))
}

func (s sink) leases(l *control.LeaseLoad) {
	s.put(leasesHeld, float64(l.Held))
	s.put(leasesRevoking, float64(l.Revoking))
	s.put(leasesWaiting, float64(l.Waiting))
	s.put(leasesGranted, float64(l.Granted))
	s.put(leasesKeptAlive, float64(l.Renewed))
	s.put(leasesExpired, float64(l.Expired))
	s.put(leaseCheckpoints, float64(l.Checkpoints))
}

func (s sink) watches(l *watch.Load) {
	s.put(watchStreams, float64(l.Streams))
	s.put(watchWatches, float64(l.Watches))
	s.put(watchSlow, float64(l.Slow))
	s.put(watchQueueBytes, float64(l.QueueBytes))
	s.put(watchEvents, float64(l.Events))
	s.put(watchCatchUps, float64(l.CatchUps))
}

func (s sink) space(sp *space) {
	m := sp.last.Load()
	if m == nil {
		return
	}
	s.put(spaceUsed, float64(m.usedBytes))
	s.put(spaceInUse, float64(m.inUseBytes))
	s.put(spaceQuota, float64(m.quotaBytes))
	s.put(spaceFree, float64(m.freeBytes))
	s.put(spaceReserve, float64(m.reserveBytes))
	s.put(spaceFull, number(sp.overQuota.Load() || sp.room() != health.RoomAmple))
}

func (s sink) alarms(raised []kv.Alarm) {
	for _, a := range raised {
		s.put(alarmRaised, 1, a.Node.String(), a.Kind.String())
	}
}

func (s sink) peer(p *transport.PeerStatus) {
	peer := p.Node.ID.String()
	s.put(peerConnected, number(p.Connected), peer)
	s.put(peerDetour, number(p.Via != 0), peer)
	s.put(peerQueued, float64(p.Queued), peer)
	n := &p.Counters
	s.put(peerSentMessages, float64(n.MessagesSent), peer)
	s.put(peerSentFrames, float64(n.FramesSent), peer)
	s.put(peerSentBytes, float64(n.BytesSent), peer)
	s.put(peerReceivedMessages, float64(n.MessagesReceived), peer)
	s.put(peerReceivedFrames, float64(n.FramesReceived), peer)
	s.put(peerReceivedBytes, float64(n.BytesReceived), peer)
	s.put(peerDropped, float64(n.Dropped), peer)
	s.put(peerMalformed, float64(n.Malformed), peer)
	s.put(peerConnects, float64(n.Connects), peer)
}

// set sends the declared ones of values.
func (s sink) set(declared metricSet, values map[string]float64) {
	for name, m := range declared {
		if value, ok := values[name]; ok {
			s.put(m, value)
		}
	}
}

// log sends the log's metrics, including the histogram of its syncs.
func (s sink) log(values map[string]float64) {
	s.set(logMetrics, values)
	s.syncs(logSync, values)
}

// syncs sends the histogram of the log's sync times.
func (s sink) syncs(desc *prometheus.Desc, values map[string]float64) {
	buckets := map[float64]uint64{}
	for name, value := range values {
		if bound, ok := bucketBound(name); ok {
			buckets[bound] = uint64(value)
		}
	}
	s.ch <- prometheus.MustNewConstHistogram(desc, uint64(values[logSyncCount]),
		values[logSyncSum], buckets)
}

func number(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
