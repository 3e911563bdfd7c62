package replica

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// component is a part of a replica with its own state and requests. It has the group,
// and pointers to the other components that it needs. byKind lists the appliers of log
// entries.
type component interface {
	// load reads its state from the engine, at the start and after a snapshot.
	load() error
	// committed is called when the applied entries are in the engine. Requests that
	// waited for them are answered.
	committed(now wire.Instant, out *Output)
	// tick is called at a fixed interval, whether or not this replica leads. It refuses
	// requests that have waited for too long.
	tick(now wire.Instant, out *Output)
	// stepDown refuses the requests that only a leader can answer, and drops the
	// leader's state.
	stepDown(out *Output)
	// pending reports whether it has requests or work left, also for a later tick. The
	// shard is not idle then.
	pending() bool
}

// noops is embedded by components that have nothing to do at some of these events.
type noops struct{}

func (noops) load() error                     { return nil }
func (noops) committed(wire.Instant, *Output) {}
func (noops) tick(wire.Instant, *Output)      {}
func (noops) stepDown(*Output)                {}
func (noops) pending() bool                   { return false }

// applier applies the body of a log entry: it writes to the batch, and changes the
// state in memory accordingly.
type applier func(b engine.Batch, e *raftpb.Entry, body []byte) error

// newReplica creates a replica and its components, without their state.
func newReplica(cfg Config, id kv.ReplicaID, st state) *Replica {
	g := newGroup(cfg, id, st)
	r := &Replica{
		group: g,
		queue: new(queue), proposals: new(proposals), revisions: new(Revisions),
		reads: new(reads),
		locks: new(locks), prepares: new(prepares), decisions: new(decisions),
		recovery: new(recovery), clearings: new(clearings), deposits: &deposits{group: g},
		closing: new(Closing), feed: new(eventFeed),
		leaseIndex: new(leaseIndex), following: new(following), fence: new(fence),
		outbox: new(outbox), compaction: new(Compaction), idling: new(Idling),
		members: &Members{group: g}, snapshots: new(Snapshots), splits: new(Splits),
		mergeSource: new(MergeSource), mergeTarget: new(MergeTarget),
		oracleMark: &OracleMark{group: g}, leaseRecords: &LeaseRecords{group: g},
		alarms: new(Alarms), records: new(records), clusterMap: new(ClusterMap),
	}
	r.connect()
	r.components = r.inOrder()
	r.idling.components = r.components
	r.appliers = r.byKind()
	return r
}

// connect gives each component the others that it needs.
func (r *Replica) connect() {
	g := r.group
	*r.queue = queue{
		group: g, proposals: r.proposals, revisions: r.revisions, reads: r.reads, locks: r.locks,
		leases: r.leaseIndex, overlay: mvcc.NewOverlay(),
	}
	*r.proposals = proposals{group: g, queue: r.queue, feed: r.feed}
	*r.revisions = Revisions{
		group: g, queue: r.queue, proposals: r.proposals, reads: r.reads, prepares: r.prepares,
	}
	r.revisions.chooseSource()
	*r.reads = reads{
		group: g, queue: r.queue, locks: r.locks, closing: r.closing, sweep: &r.compaction.sweep,
		members: r.members,
	}
	r.connectTwoPhase()
	*r.closing = Closing{
		group: g, queue: r.queue, proposals: r.proposals, revisions: r.revisions, reads: r.reads,
		locks: r.locks, feed: r.feed,
	}
	*r.feed = eventFeed{
		group: g, closing: r.closing, mergeTarget: r.mergeTarget, members: r.members,
	}
	*r.leaseIndex = leaseIndex{
		group: g, queue: r.queue, locks: r.locks, reads: r.reads, states: leaseStates{group: g},
	}
	*r.compaction = Compaction{group: g, locks: r.locks, reads: r.reads, splits: r.splits}
	*r.alarms = Alarms{entryWaits: entryWaits{group: g}, reads: r.reads, compaction: r.compaction}
	*r.records = records{entryWaits: entryWaits{group: g}, reads: r.reads, clusterMap: r.clusterMap}
	*r.following = following{
		entryWaits: entryWaits{group: g}, reads: r.reads, locks: r.locks, feed: r.feed,
		closing: r.closing, compaction: r.compaction, leases: r.leaseIndex,
		clusterMap: r.clusterMap,
	}
	r.members.reads, r.members.quarantine = r.reads, &Quarantine{group: g, members: r.members}
	*r.clusterMap = ClusterMap{
		entryWaits: entryWaits{group: g}, reads: r.reads, oracleMark: r.oracleMark,
	}
	*r.splits = Splits{
		group: g, queue: r.queue, revisions: r.revisions, reads: r.reads, locks: r.locks,
		clearings: r.clearings, feed: r.feed, leases: r.leaseIndex,
		quarantine: r.members.quarantine,
	}
	*r.mergeSource = MergeSource{
		group: g, queue: r.queue, clearings: r.clearings, members: r.members,
	}
	*r.mergeTarget = MergeTarget{
		group: g, revisions: r.revisions, decisions: r.decisions, leases: r.leaseIndex,
		feed: r.feed, compaction: r.compaction, splits: r.splits, members: r.members,
	}
	*r.outbox = outbox{
		group: g, revisions: r.revisions, reads: r.reads, snapshots: r.snapshots,
		members: r.members, idling: r.idling, splits: r.splits, locks: r.locks,
	}
	r.rivals, r.samples = &rivals{group: g}, &logSamples{group: g}
	*r.snapshots = Snapshots{group: g, members: r.members, samples: r.samples}
	r.members.snapshots = r.snapshots
	r.comparison = &Comparison{
		group: g, outbox: r.outbox, splits: r.splits, quarantine: r.members.quarantine,
	}
	*r.idling = Idling{
		group: g, members: r.members, revisions: r.revisions, closing: r.closing, feed: r.feed,
		decisions: r.decisions,
	}
}

// connectTwoPhase connects the components for transactions over several shards.
func (r *Replica) connectTwoPhase() {
	g := r.group
	*r.locks = locks{
		group: g, queue: r.queue, reads: r.reads, prepares: r.prepares, clearings: r.clearings,
	}
	*r.prepares = prepares{
		group: g, locks: r.locks, queue: r.queue, revisions: r.revisions, reads: r.reads,
		decisions: r.decisions, clearings: r.clearings, closing: r.closing,
		leaseIndex: r.leaseIndex, deposits: r.deposits,
	}
	*r.decisions = decisions{
		group: g, locks: r.locks, prepares: r.prepares, reads: r.reads, revisions: r.revisions,
		clearings: r.clearings, feed: r.feed, deposits: r.deposits,
	}
	*r.fence = fence{
		entryWaits: entryWaits{group: g}, queue: r.queue, locks: r.locks, splits: r.splits,
	}
	*r.recovery = recovery{group: g, locks: r.locks, prepares: r.prepares, decisions: r.decisions}
	*r.clearings = clearings{
		group: g, locks: r.locks, queue: r.queue, revisions: r.revisions,
		decisions: r.decisions,
	}
}

// inOrder returns the components in the order in which they learn of a commit. Applied
// requests are answered first, which makes room for more proposals. Then released locks
// go to waiting requests, and revisions are closed. At last the requests that waited
// for any of these proceed: reads, transactions, and parts of transactions over several
// shards. After a split, requests for keys of the child are refused before all that.
//
// At the start, locks are loaded before clearings, which refer to them, and before
// closing, which closes no revision above a lock.
func (r *Replica) inOrder() []component {
	return []component{
		derivedState{group: r.group},
		r.following,
		r.splits, r.mergeSource, r.mergeTarget, r.fence,
		r.outbox, r.proposals, r.decisions, r.locks, r.clearings,
		r.compaction, r.leaseIndex, r.oracleMark, r.leaseRecords, r.alarms, r.records, r.clusterMap,
		r.closing, r.feed, r.members, r.members.quarantine, r.comparison, r.rivals, r.samples,
		r.reads, r.queue, r.revisions, r.prepares, r.deposits, r.recovery, r.idling,
	}
}

// byKind returns the applier of each kind of log entry.
func (r *Replica) byKind() []applier {
	return []applier{
		kindEffects:     r.proposals.apply,
		kindMark:        r.oracleMark.apply,
		kindPrepare:     r.prepares.apply,
		kindDecide:      r.decisions.apply,
		kindResolve:     r.decisions.applyResolve,
		kindForget:      r.decisions.applyForget,
		kindFloor:       r.compaction.apply,
		kindLeases:      r.leaseRecords.apply,
		kindLeaseStates: r.leaseIndex.apply,
		kindAlarm:       r.alarms.apply,
		kindClear:       r.clearings.apply,
		kindRecord:      r.records.apply,
		kindMap:         r.clusterMap.apply,
		kindSplit:       r.splits.apply,
		kindDivide:      r.splits.applyDivide,
		kindClearPut:    r.clearings.applyWanted,
		kindMerge:       r.applyMerge,

		kindDecideBatch:  r.decisions.apply,
		kindResolveBatch: r.decisions.applyResolve,
		kindFollow:       r.following.apply,
		kindFence:        r.fence.apply,
		kindTenantMap:    r.clusterMap.apply,

		kindPrepareValues: r.prepares.apply,
		kindRecordTail:    r.records.apply,
	}
}

// Revisions returns the component that assigns revisions.
func (r *Replica) Revisions() *Revisions { return r.revisions }

// LeaseRecords returns the records of leases, which the system shard has.
func (r *Replica) LeaseRecords() *LeaseRecords { return r.leaseRecords }

// Compaction returns the component that raises the compaction floor and sweeps below it.
func (r *Replica) Compaction() *Compaction { return r.compaction }

// OracleMark returns the oracle's mark, which the system shard has.
func (r *Replica) OracleMark() *OracleMark { return r.oracleMark }

// Alarms returns the cluster's alarms, which the system shard has.
func (r *Replica) Alarms() *Alarms { return r.alarms }

// ClusterMap returns the map of the cluster, which the system shard has.
func (r *Replica) ClusterMap() *ClusterMap { return r.clusterMap }

// Splits returns the component that splits the shard.
func (r *Replica) Splits() *Splits { return r.splits }

// MergeSource returns the component that gives the shard's keys to another one.
func (r *Replica) MergeSource() *MergeSource { return r.mergeSource }

// MergeTarget returns the component that takes the keys of another shard.
func (r *Replica) MergeTarget() *MergeTarget { return r.mergeTarget }

// Members returns the component that changes the members of the group and its leader.
func (r *Replica) Members() *Members { return r.members }

// Snapshots returns the component that sends and receives snapshots.
func (r *Replica) Snapshots() *Snapshots { return r.snapshots }

// Idling returns the component that makes an idle shard cheap.
func (r *Replica) Idling() *Idling { return r.idling }

// Comparison returns the component that compares the replicas.
func (r *Replica) Comparison() *Comparison { return r.comparison }

// Quarantine returns the component that takes a replica that differs out of service.
func (r *Replica) Quarantine() *Quarantine { return r.members.quarantine }

// Closing returns the component that closes revisions.
func (r *Replica) Closing() *Closing { return r.closing }

// ReceiveAnswer handles the answer to an Ask.
func (r *Replica) ReceiveAnswer(ask *Ask, resp *wire.Response) {
	if asked := ask.Request.Merge; asked != nil {
		r.mergeSource.receiveAnswer(asked, resp)
		return
	}
	r.recovery.receiveAnswer(ask, resp)
}

// Attached handles the answer to an Attach.
func (r *Replica) Attached(now wire.Instant, at Attach, resp *wire.Response, out *Output) {
	r.leaseIndex.attached(now, at, resp, out)
}

// Confirm sends resp once it is certain that this replica led after the call. The
// oracle takes a revision first, then calls Confirm.
func (r *Replica) Confirm(now wire.Instant, to Origin, resp *wire.Response, out *Output) {
	r.reads.confirm(now, to, resp, out)
}
