package control

import (
	"fmt"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// compaction raises the cluster's compaction floor:
//
//	asked ──checked──> entry of the system shard ──applied──> told to all data shards
//	                                                                   │
//	answered <──────────────── all have it in their logs <─────────────┘
//
// Many shards are told some at a time, which can take longer than a request may. Then the
// client is answered once the entry is applied. Every linearizable read that names a revision
// asks the oracle, and is refused by the floor in its answer.
//
// A new leader sends the floor in its log to all data shards again, and so finishes its
// predecessor's compaction. Raising a floor twice does no harm.
type compaction struct {
	plane *Plane
	// term is the term of the jobs and floors, emptied the last epoch that reset the floor.
	term, emptied uint64
	jobs          []*compactJob
	// floors has the floors that data shards have confirmed; level is the lowest.
	floors map[kv.ShardID]*shardFloor
	level  kv.Revision
	// mapVersion is the shard map's version when level was reached.
	mapVersion uint64
	scan       floorScan
	// asking counts the pending requests to shards.
	asking int
	auto   autoCompactor
}

// floorScan goes through the shards of the map, and finds the lowest of their floors.
type floorScan struct {
	// floor was the cluster's at the beginning, 0 if the scan has not begun.
	floor, lowest kv.Revision
	next          int
	// answered is true if a request has ended meanwhile, so another scan may find more.
	answered bool
}

// compactJob is a requested compaction.
type compactJob struct {
	// from is the client; its ID is 0 for automatic compaction.
	from  replica.Origin
	rev   kv.Revision
	since wire.Instant
	// current is the last revision when the floor was proposed, 0 before.
	current kv.Revision
	// last is the answer of another node's oracle, 0 before; asking is true if a
	// request is pending.
	last   kv.Revision
	asking bool
}

// shardFloor is the compaction floor that a data shard has confirmed.
type shardFloor struct {
	acked kv.Revision
	// asking is true if a request to raise it is pending.
	asking bool
}

const (
	compactJobsMax = 256
	// Many shards are told so many at a time. All at once would keep each other from becoming
	// idle again.
	floorsOfMany    = 64
	floorsWhileBusy = 2
)

// floorTimeout bounds a request to raise a shard's floor. The next one has the newest
// floor.
const floorTimeout = timing.Commit

// serve queues a compaction of the cluster.
func (c *compaction) serve(now wire.Instant, from replica.Origin, rev kv.Revision) {
	sys := c.plane.system()
	switch {
	case sys == nil:
		c.plane.respond(from, wire.Response{Code: wire.CodeNotLeader})
	case !sys.Leading():
		c.plane.respond(from, wire.Response{Code: wire.CodeNotLeader, Leader: sys.Leader()})
	case sys.Mode().Mode == wire.ModeDraining || sys.Mode().Mode == wire.ModeFenced:
		c.plane.respond(from, wire.Response{Code: wire.CodeFenced})
	case len(c.jobs) >= compactJobsMax:
		c.plane.respond(from, wire.Response{Code: wire.CodeTooManyRequests})
	default:
		c.jobs = append(c.jobs, &compactJob{from: from, rev: rev, since: now})
	}
}

// run continues all jobs. It runs after runOracle, which sets the term.
func (c *compaction) run(now wire.Instant) {
	sys := c.plane.system()
	if sys == nil {
		return
	}
	if m := sys.Mode(); m.Mode == wire.ModeCopying && m.Epoch != c.emptied {
		c.emptied, c.term, c.auto = m.Epoch, 0, autoCompactor{}
	}
	if !c.plane.leading || c.term != c.plane.term {
		c.dropJobs(sys)
		c.term, c.level, c.floors, c.scan = c.plane.term, 0, nil, floorScan{}
	}
	if !c.plane.leading {
		return
	}
	c.spreadFloor(now, sys.Compacted())
	var left []*compactJob
	for _, j := range c.jobs {
		if !c.runJob(now, sys, j) {
			left = append(left, j)
		}
	}
	c.jobs = left
}

// dropJobs sends waiting clients to the new leader. The outcome of proposed jobs is
// unknown.
func (c *compaction) dropJobs(sys *replica.Replica) {
	for _, j := range c.jobs {
		resp := wire.Response{Code: wire.CodeNotLeader, Leader: sys.Leader()}
		if j.current != 0 {
			resp = wire.Response{Code: wire.CodeUncertain, Text: kv.ErrUncertain.Error()}
		}
		c.respondJob(j, resp)
	}
	c.jobs = nil
}

// runJob continues a compaction, and reports whether it is finished.
func (c *compaction) runJob(now wire.Instant, sys *replica.Replica, j *compactJob) bool {
	switch {
	case j.current != 0 && (c.level >= j.rev || c.hasManyShards() && sys.Compacted() >= j.rev):
		if j.from.ID == 0 {
			c.auto.done(now)
			c.plane.cfg.Log.Info("compacted automatically", "revision", j.rev)
		}
		c.respondJob(j, wire.Response{MaintenanceResponse: wire.MaintenanceResponse{
			Compacted: &wire.Compacted{Floor: sys.Compacted(), Current: j.current},
		}})
		return true
	case now-j.since > wire.Instant(c.plane.cfg.RequestTimeout):
		if j.from.ID == 0 && sys.Compacted() >= j.rev {
			c.auto.done(now) // the other shards will be told all the same
		}
		c.respondJob(j, lateResponse(j))
		return true
	case j.current != 0:
		return false
	}
	return c.proposeFloor(now, sys, j)
}

func lateResponse(j *compactJob) wire.Response {
	if j.current == 0 {
		return wire.Response{Code: wire.CodeTimeout, Text: kv.ErrTimeout.Error()}
	}
	return wire.Response{
		Code: wire.CodeUncertain,
		Text: fmt.Sprintf("%v: not all shards were told in time", kv.ErrUncertain),
	}
}

// proposeFloor checks a floor and proposes it. If this replica no longer leads, its
// oracle's last revision may be too low. So it refuses a revision as a future one only
// after leadership was confirmed; and a proposal commits only if this replica led.
func (c *compaction) proposeFloor(now wire.Instant, sys *replica.Replica, j *compactJob) bool {
	last, ok := c.plane.source().lastFor(j)
	switch {
	case j.rev <= sys.Compacted():
		err := kv.Because(kv.ErrCompacted, "already compacted up to revision %d",
			int64(sys.Compacted()))
		c.respondJob(j, wire.Response{Code: wire.CodeCompacted, Text: err.Error()})
		return true
	case !ok || j.rev <= sys.Compaction().Proposed():
		return false // not yet
	case j.rev > last:
		err := kv.Because(kv.ErrFutureRevision, "revision %d does not exist yet; "+
			"the current revision is %d", int64(j.rev), int64(last))
		resp := &wire.Response{Code: wire.CodeFutureRevision, Text: err.Error()}
		sys.Confirm(now, j.from, resp, c.plane.cfg.Output)
		return true
	case !sys.Compaction().Propose(j.rev):
		c.respondJob(j, wire.Response{Code: wire.CodeRetry})
		return true
	}
	j.current = last
	return false
}

func (c *compaction) respondJob(j *compactJob, resp wire.Response) {
	if j.from.ID != 0 {
		c.plane.respond(j.from, resp)
	}
}

// spreadFloor sends the floor to the data shards that do not have it, to some at a time.
func (c *compaction) spreadFloor(now wire.Instant, floor kv.Revision) {
	if c.plane.cfg.Tenant.IsTenant() { // its system shard has the keys
		c.level = floor
		return
	}
	m, s := c.plane.cfg.Map(), &c.scan
	if c.mapVersion != m.Version() {
		c.mapVersion, c.level, *s = m.Version(), 0, floorScan{} // a new shard may lack the floor
	}
	if floor <= c.level {
		return
	}
	if c.floors == nil {
		c.floors = map[kv.ShardID]*shardFloor{}
	}
	if s.floor == 0 || s.next == len(m.Shards) && (s.answered || s.floor < floor) {
		*s = floorScan{floor: floor, lowest: floor}
	}
	for most := c.askedMax(); s.next < len(m.Shards) && c.asking < most; s.next++ {
		shard := m.Shards[s.next].ID
		f, ok := c.floors[shard]
		if !ok {
			f = &shardFloor{}
			c.floors[shard] = f
		}
		if f.acked < floor && !f.asking {
			c.tellFloor(now, shard, f, floor)
		}
		s.lowest = min(s.lowest, f.acked)
	}
	if s.next == len(m.Shards) {
		c.level = max(c.level, s.lowest)
	}
}

func (c *compaction) hasManyShards() bool {
	return len(c.plane.cfg.Map().Shards) > c.plane.cfg.ActiveShardsMax
}

// askedMax returns how many shards are told of a floor at a time.
func (c *compaction) askedMax() int {
	switch {
	case !c.hasManyShards():
		return c.plane.cfg.ActiveShardsMax
	case c.plane.cfg.IsBusy():
		return floorsWhileBusy
	}
	return floorsOfMany
}

// tellFloor asks the leader of a shard to raise its floor, and retries until the floor
// is confirmed or this replica stops leading the system shard.
func (c *compaction) tellFloor(
	now wire.Instant, shard kv.ShardID, f *shardFloor, floor kv.Revision,
) {
	f.asking = true
	c.asking++
	call := &shardrpc.Call{
		Shard: shard, Policy: shardrpc.Policy{Lifetime: floorTimeout},
		Request: wire.Request{
			Maintenance: wire.Maintenance{Compact: &wire.Compact{Revision: floor}},
		},
	}
	call.Done = func(now wire.Instant, resp *wire.Response) {
		switch {
		case resp.Compacted != nil:
			f.acked = max(f.acked, resp.Compacted.Floor)
		case resp.Code == wire.CodeTimeout || c.floors[shard] != f,
			c.plane.cfg.Shards.Shard(shard) == nil:
		default:
			c.plane.cfg.Shards.Retry(now, call)
			return
		}
		f.asking, c.scan.answered = false, true
		c.asking--
	}
	c.plane.cfg.Shards.Do(now, call)
}

// tick queues an automatic compaction when it is due.
func (c *compaction) tick(now wire.Instant) {
	sys := c.plane.system()
	if sys == nil || sys.Mode().Mode != wire.ModePrimary {
		return
	}
	c.auto.cfg = c.plane.cfg.AutoCompaction
	if sys.Leading() {
		c.auto.lead(now, sys.Term())
		c.recallPast(now, sys)
	}
	rev, ok := c.auto.look(now, c.plane.cfg.Allocated())
	if !ok || !sys.Leading() || rev <= sys.Compacted() || len(c.jobs) >= compactJobsMax {
		return
	}
	c.jobs = append(c.jobs, &compactJob{rev: rev, since: now})
}

// recallPast gives the automatic compaction the stored times of revisions, if it lacks them.
func (c *compaction) recallPast(now wire.Instant, sys *replica.Replica) {
	if read := c.plane.cfg.ReadPast; read != nil && c.auto.wantsPast(now) {
		if past := read(sys.Record); past != nil {
			c.auto.recall(now, past)
		}
	}
}
