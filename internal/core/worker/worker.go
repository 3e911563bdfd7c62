package worker

import (
	"cmp"
	"log/slog"

	"github.com/miruvor/miruvor/internal/core/control"
	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Worker runs some of a node's replicas. See the package documentation.
type Worker struct {
	cfg      Config
	openedAt wire.Instant
	// rpc sends requests to shards, and has the shard map.
	rpc *shardrpc.Client
	// calls are the unanswered requests of clients.
	calls calls
	// timed are the requests to replicas here that may need notices.
	timed []replica.Origin

	replicas      Replicas
	lifecycle     lifecycle
	tenants       tenants
	snapshots     Snapshots
	removalChecks removalChecks
	comparisons   Comparisons
	early         earlyMessages
	witnessing    witnessing
	// steps has one element for splits, and one for merges.
	steps [2]mapSteps

	// revisions, closes, system and control have to do with the system shard: its
	// leader assigns revisions and manages the cluster, and control does that if the
	// leader is here.
	revisions Revisions
	closes    closeRequests
	system    systemMonitor
	control   *control.Plane

	// out is what the replicas want to be done, effects what the worker does.
	out     replica.Output
	effects pendingEffects
}

// Open opens this worker's replicas in the engine. When it returns, the first records
// of their logs are on stable storage.
func Open(cfg Config, now wire.Instant) (*Worker, error) {
	if cfg.Commit == nil {
		cfg.Commit = engine.Batch.Commit
	}
	cfg.BundleShards = cmp.Or(cfg.BundleShards, bundleShardsLeast)
	cfg.TickedMax = cmp.Or(cfg.TickedMax, tickedMax)
	w := &Worker{cfg: cfg, openedAt: now}
	w.connect(now)
	if err := w.loadMap(now); err != nil {
		return nil, err
	}
	if err := w.lifecycle.openAll(now); err != nil {
		return nil, err
	}
	w.findSteps()
	w.tenants.opened = true
	w.tenants.mapChanged()
	return w, nil
}

// connect creates the components.
func (w *Worker) connect(now wire.Instant) {
	log := w.cfg.Logger.With("worker", w.cfg.Slot.Index)
	w.rpc = shardrpc.New(shardrpc.Config{
		Node: w.cfg.Node, FirstID: uint64(w.cfg.Slot.Index)<<56 | firstID(now),
		Map: w.cfg.Map, MapChanged: w.mapChanged, Timers: w.cfg.Timing.Timers,
		Leader: w.replicas.leaderOf, Send: w.sendRequest,
	})
	w.calls.allCalls = &allCalls{
		cfg: &w.cfg, rpc: w.rpc, revisions: &w.revisions, replicas: &w.replicas,
		system: &w.system, sequencer: sequencer{silent: map[kv.ShardID]wire.TxnID{}},
	}
	w.replicas = Replicas{
		cfg: &w.cfg, rpc: w.rpc, out: &w.out, byShard: map[kv.ShardID]*replica.Replica{},
		schedule: schedule{touched: map[kv.ShardID]bool{}},
		elections: elections{
			cfg: &w.cfg, replicas: &w.replicas, waiting: map[*replica.Replica]bool{},
			until: map[kv.ShardID]wire.Instant{},
		},
		moves: moves{replicas: &w.replicas, waiting: map[*replica.Replica]kv.NodeID{}},
		idle: idleShards{
			cfg: &w.cfg, replicas: &w.replicas, revisions: &w.revisions,
			effects: &w.effects.Effects, out: &w.out,
		},
		incarnations: map[kv.NodeID]kv.Incarnation{},
		levels: placement.Levels{
			Self: w.cfg.Node, Told: map[kv.NodeID]wire.Level{w.cfg.Node: feature.Current},
		},
		copies: w.cfg.Map.Copies(), cache: mvcc.NewCachePool(w.cfg.Bounds.Cache),
	}
	w.replicas.idle.connect()
	w.lifecycle = lifecycle{cfg: &w.cfg, log: log, replicas: &w.replicas}
	w.snapshots = Snapshots{
		cfg: &w.cfg, replicas: &w.replicas, lifecycle: &w.lifecycle, effects: &w.effects.Effects,
		rejected: map[kv.ShardID]wire.Instant{},
	}
	w.removalChecks = removalChecks{
		replicas: &w.replicas, lifecycle: &w.lifecycle, effects: &w.effects.Effects,
	}
	w.comparisons = newComparisons(&w.replicas)
	w.early = earlyMessages{}
	w.witnessing = witnessing{
		Witness: cmp.Or(w.cfg.Witness, new(Witness)), replicas: &w.replicas,
		effects: &w.effects.Effects,
	}
	w.witnessing.mapChanged(w.cfg.Map)
	w.steps = [2]mapSteps{
		{calls: &w.calls, replicas: &w.replicas, affected: splitting, next: nextSplitStep},
		{calls: &w.calls, replicas: &w.replicas, affected: merging, next: nextMergeStep},
	}
	w.revisions = Revisions{
		replicas: &w.replicas, rpc: w.rpc,
		rounds: rounds{least: cmp.Or(w.cfg.RoundWrites, roundWritesLeast)},
	}
	w.closes = closeRequests{
		replicas: &w.replicas, rpc: w.rpc, calls: map[kv.ShardID]*shardrpc.Call{},
	}
	w.system = systemMonitor{replicas: &w.replicas, calls: &w.calls}
	w.tenants = tenants{
		cfg: &w.cfg, replicas: &w.replicas, lifecycle: &w.lifecycle,
		calls:  map[kv.ShardID]*calls{kv.DefaultTenant: &w.calls},
		planes: map[*replica.Replica]*control.Plane{},
	}
	plane := controlConfig(&w.calls, log)
	plane.Replica, plane.Allocated = w.Replica, w.revisions.Allocated
	plane.Revisions, plane.Wake = &w.revisions.client, func() bool { return true } // each pass does
	w.control = control.New(plane)
}

// controlConfig returns what the control planes of all tenants have in common.
func controlConfig(cs *calls, log *slog.Logger) control.Config {
	return control.Config{
		Tenant: cs.tenant, RequestTimeout: cs.cfg.Timing.RequestTimeout,
		Timers: cs.cfg.Timing.Timers, ReadPast: cs.cfg.ReadPast,
		Window: cs.cfg.OracleWindow, AutoCompaction: cs.cfg.AutoCompaction, Log: log,
		Map: cs.shards, IsBusy: cs.replicas.isBusy, Output: cs.replicas.out, Shards: cs.rpc,
		Txn: cs.runTxn, Lease: cs.requestLease, ActiveShardsMax: cs.cfg.TickedMax,
	}
}

// controlOf returns the control plane of a replica's tenant.
func (w *Worker) controlOf(r *replica.Replica) *control.Plane {
	if r.Shard().IsTenant() {
		return w.tenants.planeOf(r)
	}
	return w.control
}

// planes yields the control planes that may have work in this pass.
func (w *Worker) planes(yield func(*control.Plane) bool) {
	if yield(w.control) {
		w.tenants.active(yield)
	}
}

// Replicas returns the replicas here.
func (w *Worker) Replicas() *Replicas { return &w.replicas }

// Replica returns the replica of a shard here, nil if there is none. Callers may only
// read it, between passes.
func (w *Worker) Replica(shard kv.ShardID) *replica.Replica { return w.replicas.byShard[shard] }

// Snapshots returns the part that receives snapshots.
func (w *Worker) Snapshots() *Snapshots { return &w.snapshots }

// Comparisons returns the part that compares replicas.
func (w *Worker) Comparisons() *Comparisons { return &w.comparisons }

// Revisions returns the part that knows which revisions are assigned.
func (w *Worker) Revisions() *Revisions { return &w.revisions }

// SystemState returns what this worker knows about the system shard, if it serves it.
// Callers may only read it, between passes.
func (w *Worker) SystemState() SystemState { return w.system.published }

// Tick is called at a fixed interval.
func (w *Worker) Tick(now wire.Instant) {
	w.witnessing.tick(now)
	w.replicas.tick(now)
	w.publishAllocated(now, w.control.LastAllocated())
	w.control.Tick(now)
	w.tenants.tick(now)
	w.system.poll(now)
	w.removalChecks.tick(now)
	w.comparisons.tick(now)
	w.lifecycle.removeMerged()
	w.lifecycle.stopIfStranded(now)
	if w.lifecycle.removeLogs() {
		w.effects.WriteLog = true
	}
	w.replicas.schedule.background.tick()
	for _, r := range w.replicas.ticked {
		r.Closing().ObserveAllocated(now, w.revisions.allocated)
	}
	w.replicas.idle.tick(now)
	w.calls.tick(now)
	w.rpc.Tick(now)
	w.sendNotices()
}

// publishAllocated passes a revision that the oracle has assigned on to the leaders
// here and to the node's other workers.
func (w *Worker) publishAllocated(now wire.Instant, last kv.Revision) {
	if last > 0 {
		w.revisions.ObserveAllocated(now, last)
		w.effects.Allocated = max(w.effects.Allocated, last)
	}
}

// Submit takes a client request. Process returns its Reply. The caller bounds the
// unanswered requests.
func (w *Worker) Submit(now wire.Instant, req Request) {
	w.replicas.schedule.noteInput()
	w.tenants.callsOf(req.Tenant).begin(now, &call{req: req})
}

// Cancel tells the worker that the client of a request is gone. If the keys of a range
// to delete are still being counted, the range is unlocked instead of deleted. Other
// requests continue, and end at their deadline.
func (w *Worker) Cancel(now wire.Instant, id uint64) { w.calls.cancel(now, id) }

// Receive handles a message from another node, or from another worker of this one.
func (w *Worker) Receive(now wire.Instant, from kv.NodeID, m wire.Message) {
	w.replicas.schedule.noteInput()
	switch {
	case !w.witnessing.admits(now, from, &m):
	case m.Raft != nil:
		w.receiveRaft(now, from, m.Raft)
	case m.Request != nil && m.Request.Compare != nil:
		w.comparisons.receive(now, from, m.Request)
	case m.Request != nil:
		w.serve(now, replica.Origin{Node: from, ID: m.Request.ID}, m.Request)
	case m.Response != nil:
		if alarms := m.Response.Alarms; alarms != nil {
			w.publishAllocated(now, alarms.Allocated)
		}
		w.rpc.Receive(now, from, m.Response)
	case m.Heartbeats != nil:
		w.replicas.idle.receive(now, from, m.Heartbeats)
	}
}

func (w *Worker) receiveRaft(now wire.Instant, from kv.NodeID, m *wire.Raft) {
	if isAboutRemoval(m.Msg) {
		w.removalChecks.receive(from, m)
		return
	}
	r, ok := w.replicas.touch(m.Shard)
	if !ok {
		if r = w.lifecycle.voterOf(m); r == nil {
			w.early.keep(from, m)
			w.snapshots.requestMissing(now, from, m)
			return
		}
	}
	switch to := kv.ReplicaID(m.Msg.GetTo()); {
	case to > r.ID():
		if !isVoteRequest(m) || !r.HearsLeader(now) { // a candidate may be of another history
			w.lifecycle.removeReplaced(r)
		}
		return
	case to < r.ID():
		return // for an earlier replica of this node
	}
	r.Receive(now, from, m)
	w.publishAllocated(now, m.Allocated)
}

// serve handles a request to a shard of this worker.
func (w *Worker) serve(now wire.Instant, from replica.Origin, req *wire.Request) {
	r, ok := w.replicas.touch(req.Shard)
	if from.MapVersion = req.MapVersion; ok {
		w.startTimer(&from, r, req)
	}
	anyMap := req.Map != nil && !req.Map.Once() && !req.Map.Linearizable
	// Any such request reveals a map. Without a leader of the system shard, nothing else does.
	if anyMap && from.Node != w.cfg.Node {
		w.rpc.MapAnnounced(now, from.Node, req.Map.Known)
	}
	switch {
	case anyMap && req.Map.Announce: // it needs no answer
	// A node without a replica helps a sender that does not know the shard's nodes.
	case anyMap && (ok && !r.Members().IsAbsent() || req.Map.Known < w.rpc.Map().Version()):
		w.serveMap(now, from, req.Map.Known, ok)
	case !ok:
		w.respond(from, wire.Response{
			Code: wire.CodeNotLeader, Leader: w.rpc.FormerNode(req.Shard),
		})
	case r.Quarantine().On():
		r.Submit(now, from, req, &w.out) // which refuses it
	case req.Sequence != nil && r.Leading():
		w.sequence(now, from, req.Sequence)
	case req.Sequence == nil && r.IsOutdated(from):
		w.respond(from, wire.Response{Code: wire.CodeWrongShard})
	case w.controlOf(r).Serve(now, from, r, req):
	default:
		r.Submit(now, from, req, &w.out)
	}
}

func (w *Worker) respond(to replica.Origin, resp wire.Response) {
	w.out.Answers = append(w.out.Answers, to.Answer(resp))
}

// sendRequest sends a request to a shard, or serves it if the shard is here.
func (w *Worker) sendRequest(now wire.Instant, to kv.NodeID, req *wire.Request) {
	if w.replicas.byShard[req.Shard] != nil && to == w.cfg.Node {
		w.revisions.requestedLocally = true
		w.serve(now, replica.Origin{Node: to, ID: req.ID}, req)
		return
	}
	w.effects.send(to, wire.Message{Request: req})
}

// Saved is called when the oldest unsaved records of a replica are on stable storage.
func (w *Worker) Saved(now wire.Instant, r *replica.Replica) {
	w.replicas.schedule.noteInput()
	w.replicas.wake(r)
	r.Saved(now, &w.out)
}

// Unreachable is called when messages to a node were lost, and perhaps its answers.
func (w *Worker) Unreachable(now wire.Instant, node kv.NodeID) {
	w.replicas.tellAll(func(r *replica.Replica) { r.Unreachable(now, node) })
	w.rpc.Unreachable(now, node)
}

// Lost is called when a request never left this node, so that it can be sent again.
func (w *Worker) Lost(now wire.Instant, m *wire.Message) {
	if m.Request != nil {
		w.rpc.Lost(now, m.Request.ID)
	}
}

// Adopt opens a new shard after a split on this node. Its state is durable in the
// engine.
func (w *Worker) Adopt(now wire.Instant, birth replica.Birth) error {
	opened, err := w.lifecycle.adopt(now, birth)
	if m, ok := w.early[birth.Shard]; ok && opened {
		delete(w.early, birth.Shard)
		w.receiveRaft(now, m.from, m.raft)
	}
	return err
}

// OfferCounts gives a shard here the counts of the keys that it is about to take.
func (w *Worker) OfferCounts(given replica.GivenCounts) {
	if r, ok := w.replicas.byShard[given.Target]; ok {
		r.OfferCounts(given)
	}
}

// Handover transfers all leaderships to other nodes. It reports whether one is left
// that another node could take, or an answer that this node still owes as a former
// leader.
func (w *Worker) Handover(now wire.Instant) bool {
	left := w.calls.sequencer.serving > 0
	w.replicas.touchAll(func(r *replica.Replica) {
		if r.Shard().IsSystem() && !w.controlOf(r).Release(now) {
			left = true
			return // the oracle's mark must be committed first
		}
		left = r.Members().Handover(now) || r.Unanswered() || left
	})
	return left
}

// SteppedDownSince reports whether a replica has led after a time, and no longer does.
func (w *Worker) SteppedDownSince(t wire.Instant) (found bool) {
	w.replicas.touchAll(func(r *replica.Replica) {
		found = found || r.Members().SteppedDownSince(t)
	})
	return found
}
