package replica

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// abortAfter is how long a coordinator may be silent. Then the primary shard aborts
	// the transaction, and the other shards ask the primary for the outcome.
	abortAfter = timing.Commit
	// askEvery is the interval between two requests to another shard.
	askEvery = timing.Commit / 5
	// forgetMax bounds the outcomes that one entry deletes.
	forgetMax = cost.SliceSeeks
	// Outcomes resent in one tick fill at most 1/resendPart of the other
	// shard's queue. Without a lease they wait there for a quorum.
	resendPart = 10
	// A large outcome counts once more for each resendBytes, and takes resendDelay longer.
	resendBytes, resendDelay = 16 << 10, wire.Instant(50 * time.Millisecond)
	resendDelayMax           = 10 * resendDelay
)

// Ask is a request to the leader of another shard. ReceiveAnswer gets the answer. A
// lost request is repeated.
type Ask struct {
	// From is the asking shard.
	From, Shard kv.ShardID
	Request     wire.Request
}

// recovery finishes transactions over several shards: it sends outcomes to the other
// shards, and aborts transactions whose coordinators are silent.
type recovery struct {
	noops
	*group
	locks     *locks
	prepares  *prepares
	decisions *decisions
	// aborted counts the transactions that this shard aborted because their
	// coordinators were silent.
	aborted int64
}

// tick looks for transactions whose coordinators are silent.
func (r *recovery) tick(now wire.Instant, out *Output) {
	if !r.canServe() {
		return
	}
	r.locks.unblock(now, out)
	r.prepares.answerReady(out) // transactions that they waited for may be aborted
	for _, h := range r.locks.order {
		if h.since == 0 {
			h.since = now - h.silence
		}
		h.silence = now - h.since
		if h.clear != nil {
			h.clear.ahead.dropped = false
		}
		if h.ended() || h.prepareIndex == 0 || now < h.since+r.timeout(abortAfter)+h.transfer {
			continue
		}
		if h.primary == r.cfg.Shard {
			r.abort(h.txn)
			continue
		}
		if now >= h.asked+r.timeout(askEvery) {
			h.asked = now
			out.Asks = append(out.Asks, Ask{r.cfg.Shard, h.primary, wire.Request{
				CheckTxn: &wire.CheckTxn{Txn: h.txn, Shard: r.cfg.Shard},
			}})
		}
	}
	r.tickOutcomes(now, out)
}

const (
	// silenceTold is the silence from which on followers learn of it. A live coordinator sends its
	// heartbeats more often, and so has the whole of abortAfter to find the next leader.
	silenceTold = wire.Instant(600 * time.Millisecond)
	// silencesMax keeps a leader's heartbeat short.
	silencesMax = 256
	millisecond = wire.Instant(time.Millisecond)
)

// silences returns wire.Raft.Silences for a leader's heartbeat.
func (l *locks) silences() (list []uint64) {
	for _, h := range l.order {
		if h.silence >= silenceTold && h.prepareIndex != 0 && len(list) < 2*silencesMax {
			list = append(list, h.prepareIndex, uint64(h.silence/millisecond))
		}
	}
	return list
}

// takeSilences gives a follower's locks the silences in a heartbeat.
func (l *locks) takeSilences(list []uint64) {
	told := map[uint64]uint64{}
	for ; len(list) >= 2; list = list[2:] {
		told[list[0]] = list[1]
	}
	for _, h := range l.order {
		h.silence = wire.Instant(told[h.prepareIndex]) * millisecond
	}
}

// tickOutcomes sends unconfirmed outcomes to the other shards again, and deletes old
// ones.
func (r *recovery) tickOutcomes(now wire.Instant, out *Output) {
	sent, resendMax := 0, max(r.cfg.Bounds.QueueMax/resendPart, 1)
	for _, o := range r.decisions.unsettled() {
		if o.since == 0 {
			o.since = now
		}
		if o.unresolved && sent < resendMax &&
			(o.asked == 0 || now >= o.arrival()+r.timeout(askEvery)) {
			r.resolveParticipants(now, o, out)
			sent += 1 + o.bytes()/resendBytes
		}
	}
	r.forgetOld(now)
}

// arrival returns when the parts that were sent last should have arrived.
func (o *outcome) arrival() wire.Instant {
	delay := min(wire.Instant(o.bytes()/resendBytes)*resendDelay, resendDelayMax)
	return o.asked + max(delay, wire.TransferTime(o.bytes()))
}

func (o *outcome) bytes() (n int) {
	for i := range o.parts {
		n += len(o.parts[i].Effect)
	}
	return n
}

// forgetOld proposes to delete the confirmed outcomes that were kept for long enough.
func (r *recovery) forgetOld(now wire.Instant) {
	var old []wire.TxnID
	for _, o := range r.decisions.order {
		if now <= o.since+r.decisions.keepFor() || len(old) == forgetMax {
			break
		}
		if !o.unresolved && !o.forgetting {
			old = append(old, o.txn)
		}
	}
	if len(old) == 0 || !r.proposeEntry(appendForget([]byte{kindForget}, old)) {
		return
	}
	for _, id := range old {
		r.decisions.outcomes[id].forgetting = true
	}
}

// committed sends the outcomes that were just committed to the other shards.
func (r *recovery) committed(now wire.Instant, out *Output) {
	if !r.canServe() {
		return
	}
	for i := len(r.decisions.order) - 1; i >= 0 && r.decisions.order[i].since == 0; i-- {
		o := r.decisions.order[i]
		if o.unresolved && o.parts == nil {
			return // from an earlier term: tickOutcomes sends these in turn
		}
		o.since = now
		if o.unresolved {
			r.resolveParticipants(now, o, out)
		}
	}
}

// resolveParticipants sends an outcome to the shards that have not confirmed it.
func (r *recovery) resolveParticipants(now wire.Instant, o *outcome, out *Output) {
	o.asked = now
	if o.parts == nil {
		o.parts = r.storedParts(o)
	}
	for _, p := range o.parts {
		out.Asks = append(out.Asks, Ask{r.cfg.Shard, p.Shard, wire.Request{Resolve: &wire.Resolve{
			Txn: o.txn, PrepareIndex: p.PrepareIndex,
			Commit: true, Revision: o.revision, Effect: p.Effect,
		}}})
	}
}

// submit answers another shard's request for a transaction's outcome.
func (r *recovery) submit(now wire.Instant, from Origin, s *wire.CheckTxn, out *Output) {
	if !r.canServe() {
		r.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
		return
	}
	h, o := r.locks.txns[s.Txn], r.decisions.outcomeOf(s.Txn)
	resp := outcomeResponse(&outcome{})
	switch {
	case o != nil && o.unresolved && now < o.arrival(): // its long part is on the way
	case o != nil:
		resp = outcomeResponse(o)
		resp.Outcome.Part = r.storedPart(o, s.Shard)
	case h == nil || h.since != 0 && now >= h.since+r.timeout(abortAfter)+h.transfer:
		r.abort(s.Txn)
	}
	r.answer(from, resp, out)
}

// storedPart returns a committed transaction's part in another shard, from its record.
func (r *recovery) storedPart(o *outcome, shard kv.ShardID) *wire.Part {
	if o.state != wire.OutcomeCommitted {
		return nil
	}
	parts := r.storedParts(o)
	for i := range parts {
		if parts[i].Shard == shard {
			return &parts[i]
		}
	}
	if parts == nil {
		return nil // applied, but not committed to the engine yet: the other shard asks again
	}
	return &wire.Part{Shard: shard}
}

// storedParts returns a committed transaction's parts in other shards, from its record;
// nil if the engine does not have the record yet.
func (r *recovery) storedParts(o *outcome) []wire.Part {
	value, err := r.cfg.Engine.Get(txnKey(r.cfg.Shard, keyspace.KindOutcome, o.txn))
	if err != nil {
		return nil
	}
	rec, err := decodeDecide(value)
	if err != nil {
		r.broken(r.state.applied.Index, "%v", err)
	}
	return rec.others
}

// receiveAnswer handles the answer to an Ask.
func (r *recovery) receiveAnswer(ask *Ask, resp *wire.Response) {
	if !r.canServe() || resp.Outcome == nil {
		return
	}
	if resolve := ask.Request.Resolve; resolve == nil {
		r.finishTxn(ask.Request.CheckTxn.Txn, resp.Outcome)
	} else if resolve.Commit { // aborts are sent by coordinators
		r.confirmedBy(resolve.Txn, ask.Shard)
	}
}

// confirmedBy records that a shard has applied its part.
func (r *recovery) confirmedBy(id wire.TxnID, shard kv.ShardID) {
	o := r.decisions.outcomes[id]
	if o == nil || !o.unresolved || o.parts == nil {
		return
	}
	var left []wire.Part
	for _, p := range o.parts {
		if p.Shard != shard {
			left = append(left, p)
		}
	}
	o.parts, o.unresolved = left, len(left) > 0
}

// finishTxn commits or aborts a transaction here, as the primary shard decided.
func (r *recovery) finishTxn(id wire.TxnID, told *wire.Outcome) {
	h := r.locks.txns[id]
	if h == nil || h.ended() || h.prepareIndex == 0 {
		return
	}
	rec := &resolveRecord{txn: id, prepareIndex: h.prepareIndex}
	switch {
	case told.State == wire.OutcomePending:
		return
	case told.State == wire.OutcomeCommitted && told.Part == nil:
		return
	case told.State == wire.OutcomeCommitted && told.Part.PrepareIndex == h.prepareIndex:
		rec.commit, rec.revision, rec.effect = true, told.Revision, told.Part.Effect
	}
	r.decisions.propose(h, rec.entry())
}

// abort proposes to abort a transaction for ever, even if it is unknown here and may
// still arrive.
func (r *recovery) abort(id wire.TxnID) {
	h := r.locks.txns[id]
	data := appendDecide([]byte{kindDecide}, &decideRecord{txn: id})
	switch {
	case h != nil && !h.ended():
		if r.decisions.propose(h, data) {
			r.aborted++
		}
	case h == nil && !r.decisions.pendingAborts[id]:
		r.decisions.pendingAborts[id] = r.proposeEntry(data)
	}
}
