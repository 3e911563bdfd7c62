package worker

import (
	"maps"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/compare"
	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Comparisons lets the leaders here compare their shards in turn, one part each, so that a large
// shard does not delay the others. It wakes no replica unless one differs.
type Comparisons struct {
	cfg      *Config
	replicas *Replicas
	// A round does not wait for the pauses of those with less haste.
	turns [replica.Hastes]turns
	// silent has the nodes that have missed a deadline, and not answered since. They are asked,
	// but not awaited.
	silent map[kv.NodeID]bool
	// demandedAt is the start of the last demand, which gives them another chance.
	demandedAt wire.Instant
	// excusedAt is when each replica was first seen, or last had nothing to be compared with.
	excusedAt  map[*replica.Replica]wire.Instant
	surveyedAt wire.Instant
	// mapAhead is for how long surveys have found isMapAhead, although all entries were applied.
	mapAhead wire.Instant
	state    ComparisonState
}

// turns is a queue of leaders, of which one at a time has a question open.
type turns struct {
	queue []*replica.Replica
	// stale means that more leaders may be due.
	stale   bool
	current *replica.Replica
	// until is the deadline of current, or else the end of the pause.
	until wire.Instant
}

// ComparisonState lists the shards whose replica here needs attention.
type ComparisonState struct {
	Quarantined, Overdue, Lagging []kv.ShardID
	// Disputed has the nodes whose replicas differ without a majority.
	Disputed map[kv.ShardID][]kv.NodeID
	// MapAhead is health.DataFacts.MapAhead.
	MapAhead bool
	// Mismatches counts the tries with different digests, also those that were not confirmed.
	Mismatches int
}

// AddTo adds the state to the facts of its node.
func (s ComparisonState) AddTo(facts *health.DataFacts) {
	facts.Quarantined = append(facts.Quarantined, s.Quarantined...)
	facts.MapAhead = facts.MapAhead || s.MapAhead
	facts.Lagging = append(facts.Lagging, s.Lagging...)
	facts.Overdue = append(facts.Overdue, s.Overdue...)
	for _, id := range slices.Sorted(maps.Keys(s.Disputed)) {
		dispute := health.Dispute{Shard: id, Nodes: s.Disputed[id]}
		facts.Disputes = append(facts.Disputes, dispute)
	}
}

// DemandedRound is the progress of a round for which an operator waits.
type DemandedRound struct {
	compare.Round
	Shard kv.ShardID
	Over  bool
}

const (
	surveyPause   = wire.Instant(time.Second)
	digestTimeout = 5 * timing.Commit
	// mapAheadTimeout outlasts a leader that is deposed, and does not know it.
	mapAheadTimeout = 10 * timing.Commit
	// A replica is overdue after two intervals, overdueAfter, and a turnMax for each shard.
	overdueAfter = 10 * time.Minute
	turnMax      = 4 * time.Second
)

func newComparisons(rs *Replicas) Comparisons {
	return Comparisons{
		cfg: rs.cfg, replicas: rs,
		silent: map[kv.NodeID]bool{}, excusedAt: map[*replica.Replica]wire.Instant{},
	}
}

func (cs *Comparisons) tick(now wire.Instant) {
	if cs.cfg.Comparing.Interval == 0 {
		return
	}
	if now >= cs.surveyedAt+min(surveyPause, wire.Instant(cs.cfg.Comparing.Interval)) {
		cs.survey(now)
	}
	for haste := range replica.Hastes {
		cs.advance(now, haste)
	}
}

// State returns the state as of a second ago at most. It must not be changed.
func (cs *Comparisons) State() ComparisonState { return cs.state }

func (cs *Comparisons) survey(now wire.Instant) {
	rs := cs.replicas
	// Time in which the process did not run counts against no replica.
	if now-cs.surveyedAt > wire.Instant(overdueAfter/2) {
		clear(cs.excusedAt)
	}
	for r := range cs.excusedAt {
		if rs.lacks(r) || len(r.Descriptor().Replicas) <= 1 || r.Comparison().IsReshaping() {
			delete(cs.excusedAt, r)
		}
	}
	ran := min(now-cs.surveyedAt, surveyPause)
	cs.surveyedAt = now
	for i := range cs.turns {
		cs.turns[i].stale = true
	}
	if !cs.isMapAhead() {
		cs.mapAhead = 0
	} else if st := rs.byShard[kv.SystemShard].Status(); st.Applied >= st.Commit {
		cs.mapAhead += ran // followers apply a map first if the leader's disk is slow
	}
	cs.state = ComparisonState{
		MapAhead: cs.mapAhead >= cs.cfg.Timing.Of(mapAheadTimeout),
		Disputed: map[kv.ShardID][]kv.NodeID{}, Mismatches: cs.state.Mismatches,
	}
	limit := 2*cs.cfg.Comparing.Interval + overdueAfter +
		(turnMax+cs.cfg.Comparing.RoutinePauseMax)*time.Duration(rs.copies[cs.cfg.Node])
	for _, shard := range rs.order {
		r := rs.byShard[shard]
		c := r.Comparison()
		if cs.excusedAt[r] == 0 {
			cs.excusedAt[r] = now
		}
		switch {
		case r.Quarantine().On():
			cs.state.Quarantined = append(cs.state.Quarantined, shard)
		case len(c.Disputed()) > 0:
			cs.state.Disputed[shard] = c.Disputed()
		case r.Members().IsLagging(now):
			cs.state.Lagging = append(cs.state.Lagging, shard)
		case now-max(c.ComparedAt(), cs.excusedAt[r]) > wire.Instant(limit):
			cs.state.Overdue = append(cs.state.Overdue, shard)
		}
		if rs.rpc.Shard(shard) != nil {
			c.Remind(now, rs.out)
		}
	}
}

// isMapAhead reports whether the system shard's leader is here, and has not made the node's map.
// Nodes pass on the highest version, so one of another history reaches it.
func (cs *Comparisons) isMapAhead() bool {
	sys := cs.replicas.byShard[kv.SystemShard]
	if sys == nil || !sys.Leading() {
		return false
	}
	stored, err := placement.StoredVersion(cs.cfg.Engine)
	return err == nil && cs.replicas.rpc.Map().Version() > stored
}

// advance ends the current turn if it can, and begins the next.
func (cs *Comparisons) advance(now wire.Instant, haste replica.Haste) {
	t := &cs.turns[haste]
	if r := t.current; r != nil && !cs.replicas.lacks(r) {
		for node := range r.Comparison().Awaited {
			if now < t.until && !cs.silent[node] {
				return
			}
			cs.silent[node] = node != cs.cfg.Node
		}
		t.until, t.stale = now+r.Comparison().Judge(now, cs.replicas.out), true
		if r.Comparison().HasSuspects() {
			cs.state.Mismatches++
			cs.cfg.Logger.Warn("the replicas have different digests", "shard", r.Shard())
		}
		cs.wakeIfNeeded(now, r)
	}
	if t.current = nil; now < t.until {
		return
	}
	if t.current = cs.next(now, haste); t.current != nil {
		t.until = now + cs.cfg.Timing.Of(digestTimeout)
		t.current.Comparison().Ask(now, cs.replicas.out)
	}
}

// next returns the next leader that is due, nil if there is none.
func (cs *Comparisons) next(now wire.Instant, haste replica.Haste) *replica.Replica {
	rs, t := cs.replicas, &cs.turns[haste]
	isDue := func(r *replica.Replica) bool {
		return r.Comparison().IsDue(now) && r.Comparison().Haste(now) == haste &&
			!cs.hasTurn(r) && rs.rpc.Shard(r.Shard()) != nil
	}
	if len(t.queue) == 0 && t.stale {
		t.stale = false
		for i := range rs.order { // from any shard, so that restarts starve none
			shard := rs.order[(scramble(uint64(now))>>1+uint64(i))%uint64(len(rs.order))]
			if r := rs.byShard[shard]; isDue(r) {
				t.queue = append(t.queue, r)
			}
		}
	}
	for len(t.queue) > 0 {
		r := t.queue[0]
		if t.queue = t.queue[1:]; !rs.lacks(r) && isDue(r) {
			return r
		}
	}
	return nil
}

func (cs *Comparisons) hasTurn(r *replica.Replica) bool {
	return slices.ContainsFunc(cs.turns[:], func(t turns) bool { return t.current == r })
}

func (cs *Comparisons) wakeIfNeeded(now wire.Instant, r *replica.Replica) {
	if r.Quarantine().HasWork() {
		cs.replicas.wake(r)
		r.Idling().End(now)
	}
}

func (cs *Comparisons) receive(now wire.Instant, from kv.NodeID, req *wire.Request) {
	delete(cs.silent, from)
	if r := cs.replicas.byShard[req.Shard]; r != nil {
		r.Comparison().Receive(now, from, req.Compare, cs.replicas.out)
		cs.wakeIfNeeded(now, r)
		cs.advance(now, replica.Urgent)
	} else if m := *req.Compare; m.Op == wire.CompareAsk {
		m.Op = wire.CompareRefused
		out := cs.replicas.out
		out.Sends = append(out.Sends, replica.CompareSend(from, req.Shard, &m))
	}
}

// Hashed ends a job of Effects.Hashes: see replica.Comparison.Hashed.
func (cs *Comparisons) Hashed(
	now wire.Instant, job *replica.HashJob, d *compare.Digest, pause time.Duration,
) {
	if r := cs.replicas.byShard[job.Shard]; r != nil {
		r.Comparison().Hashed(now, job, d, wire.Instant(pause), cs.replicas.out)
		cs.advance(now, replica.Urgent)
	}
}

// SetAside ends a job of Effects.Asides. ok means that the copy is whole and durable.
func (cs *Comparisons) SetAside(now wire.Instant, job *replica.AsideJob, ok bool) {
	if r := cs.replicas.byShard[job.Shard]; r != nil {
		r.Quarantine().SetAside(now, job, ok)
	}
}

// Demand calls replica.Comparison.Demand of all leaders here.
func (cs *Comparisons) Demand(now, since wire.Instant) (rounds []DemandedRound) {
	if since > cs.demandedAt+surveyPause { // its repetitions differ by the latency
		cs.demandedAt = since
		clear(cs.silent)
	}
	for _, shard := range cs.replicas.order {
		if r := cs.replicas.byShard[shard]; r.Leading() {
			round, over := r.Comparison().Demand(now, max(since, 1))
			rounds = append(rounds, DemandedRound{round, shard, over})
		}
	}
	cs.turns[replica.Urgent].stale = true
	return rounds
}
