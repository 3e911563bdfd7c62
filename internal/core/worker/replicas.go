package worker

import (
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/pace"
)

// Replicas are the replicas of a worker, and what all of them are told: about the other
// nodes, and about their shard's place in the shard map.
type Replicas struct {
	cfg *Config
	// rpc has the shard map.
	rpc *shardrpc.Client
	out *replica.Output

	byShard map[kv.ShardID]*replica.Replica
	// order has the shards of byShard, ascending. All loops follow it, so that a
	// simulated run can be repeated.
	order    []kv.ShardID
	schedule schedule
	// ticked has the replicas that are ticked, elections those that wait for it, and idle those of
	// idle shards.
	ticked    []*replica.Replica
	elections elections
	idle      idleShards
	// crowded means that there are too many to tick: see replica.Replica.SetCrowded.
	crowded bool
	moves   moves

	incarnations map[kv.NodeID]kv.Incarnation
	// levels has the feature levels of the members, which the system shard records in the map.
	levels placement.Levels
	// unfit has the nodes that should not lead.
	unfit []kv.NodeID
	space replica.Space

	// copies has the number of data shards that the map places on each node with replicas.
	copies map[kv.NodeID]int
	// cache is the memory for the versions that the replicas cache.
	cache *mvcc.CachePool
	// writesPaused means that the writes of the leaders here wait: see PauseWrites.
	writesPaused bool
	modes        tenantModes
}

// add starts to run a replica.
func (rs *Replicas) add(r *replica.Replica) {
	rs.byShard[r.Shard()] = r
	i, _ := slices.BinarySearch(rs.order, r.Shard())
	rs.order = slices.Insert(slices.Clone(rs.order), i, r.Shard())
	for node, inc := range rs.incarnations {
		r.Members().SetPeer(node, inc)
	}
	r.Members().SetUnfit(rs.unfit)
	r.Members().SetSpace(&rs.space)
	r.ClusterMap().SetLevels(&rs.levels)
	rs.place(r)
	rs.moves.add(r)
	rs.ticked = append(rs.ticked, r)
	r.PauseWrites(rs.writesPaused, rs.out)
	r.SetCrowded(rs.crowded)
	rs.countReplicas()
	rs.wake(r)
}

// remove stops running a replica.
func (rs *Replicas) remove(r *replica.Replica) {
	delete(rs.byShard, r.Shard())
	rs.order = slices.DeleteFunc(slices.Clone(rs.order), func(s kv.ShardID) bool {
		return s == r.Shard()
	})
	rs.schedule.remove(r)
	rs.ticked = without(rs.ticked, r)
	rs.elections.remove(r)
	rs.idle.remove(r)
	rs.modes.remove(r.Shard())
	r.Release()
	rs.countReplicas()
}

// touch returns the replica of a shard and makes it active: the caller is about to give
// it an input.
func (rs *Replicas) touch(shard kv.ShardID) (*replica.Replica, bool) {
	r, ok := rs.byShard[shard]
	if ok {
		rs.idle.wake(shard)
		rs.elections.touch(r)
		rs.schedule.activate(r)
	}
	return r, ok
}

// touchAll calls f with each replica, and makes the next pass look at all of them.
func (rs *Replicas) touchAll(f func(r *replica.Replica)) {
	for _, shard := range rs.order {
		r, _ := rs.touch(shard)
		f(r)
	}
}

// tellAll is touchAll for news that means nothing to a replica as long as it stays idle. It
// lets these sleep.
func (rs *Replicas) tellAll(f func(r *replica.Replica)) {
	for _, shard := range rs.order {
		r := rs.byShard[shard]
		if f(r); !rs.idle.sleeps(r) || !r.Idling().On() {
			rs.wake(r)
		}
		rs.moves.enqueue(r)
	}
}

// SetFindings tells the replicas which nodes should not lead, and which have failed.
func (rs *Replicas) SetFindings(found health.Findings) {
	rs.space.Found = found
	unfit := slices.DeleteFunc(slices.Clone(rs.members()), found.MayLead)
	if !slices.Equal(unfit, rs.unfit) {
		rs.unfit = unfit
		rs.tellAll(func(r *replica.Replica) {
			r.Members().SetUnfit(unfit)
			r.Idling().Reconsider()
		})
	}
}

// tick ticks the replicas that are not idle.
func (rs *Replicas) tick(now wire.Instant) {
	rs.moves.tick(now)
	rs.elections.tick(now)
	for _, r := range rs.ticked {
		if r.Tick(now, rs.out) {
			rs.wake(r)
		}
	}
}

// LimitCaches changes the node's memory for cached versions, and returns the worker's pool.
func (rs *Replicas) LimitCaches(bytes int) *mvcc.CachePool {
	rs.cfg.Bounds.Cache.BytesMax = bytes
	rs.limitRecent()
	return rs.cache
}

// limitRecent gives the worker the part of the node's memory for cached versions that it has of
// the node's data shards.
func (rs *Replicas) limitRecent() {
	own := len(rs.order)
	if rs.byShard[kv.SystemShard] != nil {
		own--
	}
	own = max(own, 1)
	rs.cache.Limit(rs.cfg.Bounds.Cache.BytesMax * own / max(own, rs.copies[rs.cfg.Node]))
	rs.cache.Divide(rs.copies[rs.cfg.Node])
}

// countReplicas is called after their number has changed. It finds out whether the worker is
// crowded.
func (rs *Replicas) countReplicas() {
	rs.limitRecent()
	if crowded := len(rs.order) > rs.cfg.TickedMax; crowded != rs.crowded {
		rs.crowded = crowded
		rs.touchAll(func(r *replica.Replica) { r.SetCrowded(crowded) })
	}
}

// isBusy reports whether work for idle shards should wait, because too many are active.
func (rs *Replicas) isBusy() bool { return len(rs.ticked) > rs.cfg.TickedMax }

// lacks reports whether a replica was removed.
func (rs *Replicas) lacks(r *replica.Replica) bool { return rs.byShard[r.Shard()] != r }

// wake makes a replica active, unless it was removed.
func (rs *Replicas) wake(r *replica.Replica) {
	if !rs.lacks(r) {
		rs.idle.wake(r.Shard())
		rs.schedule.activate(r)
	}
}

// leaderOf returns the leader of a shard if its replica here knows it, else 0.
func (rs *Replicas) leaderOf(shard kv.ShardID) kv.NodeID {
	if r, ok := rs.byShard[shard]; ok && !rs.elections.waiting[r] {
		return r.Members().LeaderToAsk()
	}
	return 0
}

// receiveAnswer passes an answer on to the replica that asked another shard.
func (rs *Replicas) receiveAnswer(ask *replica.Ask, resp *wire.Response) {
	if r, here := rs.touch(ask.From); here {
		r.ReceiveAnswer(ask, resp)
	}
}

// SetPeer sets the incarnation of another node, and its feature level.
func (rs *Replicas) SetPeer(node kv.NodeID, inc kv.Incarnation, level wire.Level) {
	if old, ok := rs.incarnations[node]; !ok || old != inc {
		rs.incarnations[node] = inc
		rs.tellAll(func(r *replica.Replica) {
			r.Members().SetPeer(node, inc)
			r.Idling().Reconsider()
		})
	}
	rs.levels.Told[node] = level
}

// mapChanged tells all replicas about a newer shard map.
func (rs *Replicas) mapChanged() {
	rs.copies = rs.rpc.Map().Copies()
	rs.limitRecent()
	rs.tellAll(rs.place)
}

// place gives a replica its shard's place in the map.
func (rs *Replicas) place(r *replica.Replica) {
	defer r.Idling().Reconsider()
	m := rs.rpc.Map()
	s := rs.rpc.Shard(r.Shard())
	if s == nil {
		r.MergeSource().Plan(nil)
		return
	}
	r.Members().SetNodes(m.NodesOf(s), m.StandbysOf(s), m.Version())
	if s.Tenant != nil {
		r.Alarms().SetQuota(s.Tenant.QuotaBytes)
	}
	r.Splits().Plan(s.Split, s.Splits)
	r.MergeSource().Plan(s.Merge)
	r.MergeTarget().Plan(m.MergeInto(s), m.Version())
}

// PauseWrites pauses or resumes the writes of the leaders here: see
// Replica.PauseWrites.
func (rs *Replicas) PauseWrites(held bool) {
	rs.writesPaused = held
	rs.tellAll(func(r *replica.Replica) { r.PauseWrites(held, rs.out) })
}

// SetRoom says how much space the node's disk has, and whether an alarm is raised. While space is
// short, background work runs at full speed under any load, since it frees some.
func (rs *Replicas) SetRoom(room health.Room, hasAlarm bool) {
	rs.space.Room = room
	rs.schedule.background.diskFull = hasAlarm || room != health.RoomAmple
}

// SetStrained says whether the engine's compactions lag: see pace.Strained.
func (rs *Replicas) SetStrained(strained bool) { rs.schedule.background.strained = strained }

// Pressure returns the worker's pressure, as of its last tick.
func (rs *Replicas) Pressure() pace.Pressure { return rs.schedule.background.pressure }

// Campaign starts elections in the shards that prefer this node as their leader. If there
// are too many, they wait for election slots.
func (rs *Replicas) Campaign() {
	rs.touchAll(func(r *replica.Replica) {
		waits := rs.crowded && r.Shard() != kv.SystemShard
		if r.Descriptor().Preferred == rs.cfg.Node && !waits {
			r.Campaign()
		}
	})
}

// TransferLeadership transfers the leaderships here to a node, in the shards where it
// has a vote, and retries until a deadline. The error is about the system shard, if
// this worker has it.
func (rs *Replicas) TransferLeadership(to kv.NodeID, until wire.Instant) error {
	var err error
	rs.touchAll(func(r *replica.Replica) {
		if refused := r.Members().RequestTransfer(to, until); r.Shard() == kv.SystemShard {
			err = refused
		}
		r.Idling().Reconsider()
	})
	return err
}

// Status describes the replicas, in the order of their shards, without merged shards and removed
// tenants.
func (rs *Replicas) Status() []kv.ShardStatus {
	list := make([]kv.ShardStatus, 0, len(rs.order))
	for _, shard := range rs.order {
		if m := rs.rpc.Map(); m.MergedShard(shard) == nil && !m.HasRemoved(shard) {
			list = append(list, rs.status(rs.byShard[shard]))
		}
	}
	return list
}

// status describes a replica. One that awaits an election slot has lost its leader or quorum,
// even if Raft does not know yet.
func (rs *Replicas) status(r *replica.Replica) kv.ShardStatus {
	if rs.elections.waiting[r] {
		return r.LeaderlessStatus()
	}
	return r.Status()
}

// MeasureTraffic returns the requests a second to each replica since the last call: see
// Replica.MeasureTraffic.
func (rs *Replicas) MeasureTraffic(now wire.Instant, busy int64) map[kv.ShardID]kv.Traffic {
	all := make(map[kv.ShardID]kv.Traffic, len(rs.order))
	for _, shard := range rs.order {
		all[shard] = rs.byShard[shard].MeasureTraffic(now, busy)
	}
	return all
}

// Joining adds the nodes that should have a voter of a shard here, but don't have one
// yet, to joining. It adds those that have one of a data shard to voting.
func (rs *Replicas) Joining(joining, voting map[kv.NodeID]bool) {
	for _, shard := range rs.order {
		desc := rs.byShard[shard].Descriptor()
		for _, node := range desc.Nodes {
			if rep, ok := desc.On(node); !ok || rep.Learner {
				joining[node] = true
			} else if shard != kv.SystemShard {
				voting[node] = true
			}
		}
	}
}

// TruncateLogs removes log entries that the engine has on stable storage.
func (rs *Replicas) TruncateLogs() error {
	for _, shard := range rs.order {
		if !rs.byShard[shard].Snapshots().CanTruncate() {
			continue
		}
		data, err := rs.cfg.Engine.DurableGet(keyspace.MetaKey(nil, shard, keyspace.KindApplied))
		if err != nil {
			continue // not flushed yet
		}
		applied, err := keyspace.ParseApplied(data)
		if err != nil {
			return fmt.Errorf("shard %v: %w", shard, err)
		}
		rs.byShard[shard].Snapshots().TruncateLog(applied.Index)
	}
	return nil
}
