package replica

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// MergeSource gives the shard's keys to the shard before it, if the cluster's map plans that
// merge (merge.go).
type MergeSource struct {
	noops
	*group
	queue     *queue
	clearings *clearings
	members   *Members
	// planned is the merge in the map, nil for none.
	planned *placement.Merge
	// gave means that the keys were just given.
	gave bool
	// reported is when this node last reported that it has the keys in the other shard.
	reported wire.Instant
	term     sourceTerm
}

// sourceTerm is a leader's state of a merge.
type sourceTerm struct {
	// number is the number of the merge, planned since that time. open means that the
	// other shard may have begun the merge, and so keep its replicas; ready that it
	// certainly has.
	number      uint64
	since       wire.Instant
	open, ready bool
	// epoch identifies the members that the target agreed to. It is set with ready.
	epoch uint64
	// asking means that a request to the other shard is pending, or no longer needed.
	asking   bool
	proposed mergeProposal
	drain    drain
}

const (
	// mergeMax is how long a merge may take until the keys are given. Meanwhile no
	// replica can be replaced.
	mergeMax = 5 * timing.Commit
	// reportPause is the time between a node's reports that it has the keys.
	reportPause = wire.Instant(time.Second)
)

// Plan sets the merge in the cluster's map, nil for none.
func (v *MergeSource) Plan(p *placement.Merge) { v.planned = p }

func (v *MergeSource) pending() bool { return v.planned != nil || v.state.desc.IsFixed() }

// HasGivenUp reports whether the planned merge was aborted.
func (v *MergeSource) HasGivenUp() bool {
	return v.planned != nil && v.planned.Number <= v.state.desc.MergesAfter &&
		!v.state.desc.HasGiven()
}

// stepDown drops the leader's state.
func (v *MergeSource) stepDown(*Output) {
	v.role.pause, v.term = notPaused, sourceTerm{}
}

// advance does the leader's next step.
func (v *MergeSource) advance(now wire.Instant, out *Output) {
	if v.planned == nil || !v.role.serving || v.HasGivenUp() {
		return
	}
	if t := &v.term; t.number != v.planned.Number {
		// An earlier leader may have asked the other shard, but not for a later merge.
		t.open, t.ready, t.number, t.since = t.number == 0, false, v.planned.Number, now
	}
	switch d := &v.state.desc; {
	case d.HasGiven():
		v.ask(wire.MergeTake, out)
	case v.isCalledOff():
		v.callOff(now, out)
	case d.Merge == nil || d.Merge.Number != v.planned.Number:
		v.begin(now, out)
	default:
		v.give(now, out)
	}
}

// isCalledOff reports whether the map calls the merge off, or this leader has proposed to
// abort it: a node of an earlier version drops the request from the map that it changes.
func (v *MergeSource) isCalledOff() bool {
	last := v.term.proposed
	return v.planned.CalledOff || last.step == mergeGiveUp && last.number == v.planned.Number
}

// callOff aborts the merge, unless the entry that gives the keys is proposed already.
func (v *MergeSource) callOff(now wire.Instant, out *Output) {
	if v.role.pause == frozen {
		return
	}
	v.propose(now, mergeRecord{step: mergeGiveUp})
	if v.role.pause == draining {
		v.role.pause = notPaused
		v.queue.evaluate(out)
	}
}

// begin begins the merge in both shards, first in the other one. From then on both keep
// their replicas. If this one's have changed in between, it aborts the merge: a replica of the
// other shard might have none beside it, and wait for the keys for ever.
func (v *MergeSource) begin(now wire.Instant, out *Output) {
	t := &v.term
	switch {
	case t.open && now > t.since+v.timeout(mergeMax),
		t.ready && t.epoch != v.state.desc.MemberEpoch:
		v.propose(now, mergeRecord{step: mergeGiveUp})
	case !t.ready && !v.members.isWhole(now):
	case !t.ready:
		if !t.open {
			t.open, t.since = true, now
		}
		v.ask(wire.MergePrepare, out)
	default:
		v.propose(now, mergeRecord{
			step: mergeBegin, with: v.planned.Into, gives: true, epoch: v.state.desc.MemberEpoch,
		})
	}
}

// give admits no new transactions until none is pending, and then gives the keys.
func (v *MergeSource) give(now wire.Instant, out *Output) {
	t := &v.term
	switch pause := v.role.pause; {
	case pause == notPaused && now > t.since+v.timeout(mergeMax):
		v.propose(now, mergeRecord{step: mergeGiveUp})
	case pause == notPaused && now >= t.drain.from && v.isReady():
		t.drain.limit = min(max(2*t.drain.limit, v.timeout(drainMin)), v.timeout(drainMax))
		v.role.pause, t.drain.until = draining, now+t.drain.limit
	case pause == draining && v.isDrained():
		if v.proposeEntry(appendMerge(&mergeRecord{step: mergeGive, number: v.planned.Number})) {
			v.role.pause = frozen
		}
	case pause == draining && now >= t.drain.until:
		v.role.pause, t.drain.from = notPaused, now+v.timeout(drainPause)
		v.queue.evaluate(out)
	}
}

// isReady reports whether all replicas have the log up to the beginning of the merge.
// Then they can get the rest of it from any other replica, without a snapshot.
func (v *MergeSource) isReady() bool {
	for _, rep := range v.state.desc.Replicas {
		if v.members.match(rep.ID) < v.state.desc.Merge.Index {
			return false
		}
	}
	return v.clearings.len() == 0
}

// isDrained reports whether no transaction is pending, and other shards have confirmed
// the outcomes of all transactions that this one has decided.
func (v *MergeSource) isDrained() bool {
	for _, o := range v.clearings.decisions.unsettled() {
		if o.unresolved {
			return false
		}
	}
	return len(v.clearings.locks.order) == 0 && len(v.queue.evaluated) == 0
}

// propose proposes an entry for the planned merge, unless it has just done so.
func (v *MergeSource) propose(now wire.Instant, m mergeRecord) {
	m.number = v.planned.Number
	if v.term.proposed.isDue(now, &m, &v.cfg.Timing) && v.proposeEntry(appendMerge(&m)) {
		v.term.proposed = mergeProposal{m.step, m.number, now}
	}
}

// ask asks the other shard to do its step.
func (v *MergeSource) ask(step wire.MergeStep, out *Output) {
	if v.term.asking {
		return
	}
	v.term.asking = true
	out.Asks = append(out.Asks, Ask{v.cfg.Shard, v.planned.Into, wire.Request{Merge: &wire.Merge{
		Step: step, Number: v.planned.Number, From: v.cfg.Shard, Descriptor: v.state.desc.Encode(),
	}}})
}

// receiveAnswer handles the answer of the other shard.
func (v *MergeSource) receiveAnswer(asked *wire.Merge, resp *wire.Response) {
	if asked.Step == wire.MergeTaken {
		return
	}
	v.term.asking = resp.Outcome != nil && asked.Step == wire.MergeTake
	if resp.Outcome != nil && asked.Step == wire.MergePrepare && asked.Number == v.term.number {
		compared, err := placement.DecodeDescriptor(asked.Descriptor)
		v.term.ready, v.term.epoch = err == nil, compared.MemberEpoch
	}
}

// refuseGiven refuses all requests once the keys are given.
func (r *Replica) refuseGiven(out *Output) {
	r.mergeSource.gave, out.FlushSoon = false, true
	r.log.Info("has given its keys to another shard", "to", r.state.desc.Merge.With)
	r.splits.refuseOthers(out)
	for _, c := range r.components {
		c.stepDown(out)
	}
	r.giveCounts(out)
}

// tick reports regularly that this node has the keys in the other shard, on stable
// storage. Once all nodes have them, the shard is deleted.
func (v *MergeSource) tick(now wire.Instant, out *Output) {
	d := &v.state.desc
	if !d.HasGiven() || now < v.reported+reportPause {
		return
	}
	v.reported = now
	if state, err := v.cfg.Engine.DurableGet(takenKey(v.cfg.Shard)); !isWhole(state, err) {
		out.FlushSoon = out.FlushSoon || isWhole(v.cfg.Engine.Get(takenKey(v.cfg.Shard)))
		return
	}
	out.Asks = append(out.Asks, Ask{v.cfg.Shard, d.Merge.With, wire.Request{Merge: &wire.Merge{
		Step: wire.MergeTaken, Number: d.Merge.Number, From: v.cfg.Shard,
		Node: v.cfg.Node, Incarnation: v.cfg.Incarnation,
	}}})
}
