package replica

import (
	"cmp"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/compare"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Comparing configures the comparison of replicas.
type Comparing struct {
	// Interval is the time between two rounds of a shard. With 0 a leader begins none.
	Interval time.Duration
	// PartBytes must be the same on all nodes.
	PartBytes int
	// RoutinePauseMax is about the longest pause that a Routine part asks for.
	RoutinePauseMax time.Duration
}

// Haste says how soon the result of a round is needed.
type Haste uint8

const (
	// Routine rounds repeat one that has found nothing.
	Routine Haste = iota
	// Prompt rounds follow an election, the start of a replica, or a difference. A routine round
	// becomes one after routineMax, since writes or other shards may keep it from ending.
	Prompt
	// Urgent rounds are those for which an operator or a rebuild waits.
	Urgent
	// Hastes is their number.
	Hastes
)

// comparingTerm is a leader's state of the comparison.
type comparingTerm struct {
	// answers are to the question of askedAt, the leader's first. They are nil between two parts.
	answers []compare.Answer
	askedAt wire.Instant
	// pause is the longest that an answer has asked for.
	pause wire.Instant
	// dueAt is the earliest time for the next part.
	dueAt wire.Instant
	// An operator waits for the round until urgentUntil. With verifies, a rebuild does.
	urgentUntil wire.Instant
	verifies    bool
	// wantedAt is when a replica has last said that it was never compared.
	wantedAt wire.Instant
	// last is the last round that has ended.
	last compare.Round
}

const routineMax = wire.Instant(24 * time.Hour)

// urgentFor is how long a round stays urgent after an operator has asked about it.
const urgentFor = 5 * timing.Commit

func (c *Comparison) stepDown(*Output) {
	c.term, c.round = comparingTerm{}, compare.Round{Position: c.round.Position}
}

// IsDue reports whether this replica should Ask now.
func (c *Comparison) IsDue(now wire.Instant) bool {
	return c.role.serving && now >= c.term.dueAt && c.term.answers == nil &&
		len(c.state.desc.Replicas) > 1 && !c.state.desc.IsRemoved(c.id) && c.canHash()
}

// Haste returns that of a leader's round.
func (c *Comparison) Haste(now wire.Instant) Haste {
	switch t := &c.term; {
	case t.verifies || now < t.urgentUntil:
		return Urgent
	case t.last.Began < max(t.wantedAt, 1) || c.HasSuspects() || len(c.Disputed()) > 0,
		c.round.Began != 0 && now-c.round.Began > routineMax:
		return Prompt
	}
	return Routine
}

// Ask asks all replicas for the next part, as of the end of the log. None has applied more, unless
// later entries overtake the question.
func (c *Comparison) Ask(now wire.Instant, out *Output) {
	if c.round.Position == "" && c.round.Began == 0 {
		c.round.Began = now
	}
	c.round.Revision = cmp.Or(c.round.Revision, c.state.applied.Revision)
	t := &c.term
	t.askedAt, t.pause = max(now, t.askedAt+1), 0
	t.answers = []compare.Answer{{Node: c.cfg.Node, Replica: c.id}}
	for _, rep := range c.state.desc.Replicas {
		a := compare.Answer{Node: rep.Node, Replica: rep.ID, Learner: rep.Learner}
		if c.quarantine.has(rep.ID) {
			a.State = compare.Quarantined
		}
		if rep.ID != c.id {
			t.answers = append(t.answers, a)
		}
	}
	for node, id := range c.Awaited {
		c.send(now, node, wire.Compare{
			Op: wire.CompareAsk, Replica: id, Stamp: t.askedAt, Index: c.outbox.acks.last,
			Position: []byte(c.round.Position), Urgent: c.Haste(now) == Urgent,
		}, out)
	}
}

// Awaited yields the replicas that have not answered Ask.
func (c *Comparison) Awaited(yield func(kv.NodeID, kv.ReplicaID) bool) {
	for _, a := range c.term.answers {
		if a.State == compare.Silent && !yield(a.Node, a.Replica) {
			return
		}
	}
}

func (c *Comparison) receiveAsLeader(now wire.Instant, from kv.NodeID, m *wire.Compare) {
	if rep, ok := c.state.desc.Replica(m.Replica); !ok || rep.Node != from {
		return
	}
	t := &c.term
	switch m.Op {
	case wire.CompareWanted:
		t.dueAt, t.wantedAt = min(t.dueAt, now), now
	case wire.CompareQuarantined, wire.CompareSetAside:
		if c.quarantine.note(m.Replica, m.Op == wire.CompareSetAside) {
			c.restart(now)
			t.verifies = true
		}
	case wire.CompareDigest, wire.CompareRefused:
		i := slices.IndexFunc(t.answers, func(a compare.Answer) bool {
			return a.Replica == m.Replica && a.State != compare.Hashed
		})
		if i < 0 || m.Stamp != t.askedAt {
			return
		}
		a := &t.answers[i]
		if a.State = compare.Refused; m.Op == wire.CompareDigest {
			a.State, t.pause = compare.Hashed, max(t.pause, m.Pause)
			a.Digest = compare.Digest{Hash: m.Hash, Next: string(m.Position)}
		}
	}
}

// restart begins a new round.
func (c *Comparison) restart(now wire.Instant) {
	c.term.last.Disputed = c.Disputed()
	c.round, c.term.answers, c.term.dueAt = compare.Round{Began: now}, nil, now
}

// Judge ends the part with the answers so far. It returns how long their nodes want to pause.
func (c *Comparison) Judge(now wire.Instant, out *Output) (pause wire.Instant) {
	t := &c.term
	if t.answers == nil {
		return 0
	}
	step, differ := c.round.Judge(t.answers)
	for _, a := range differ {
		m := wire.Compare{Op: wire.CompareDiffers, Replica: a.Replica, Stamp: t.askedAt}
		c.send(now, a.Node, m, out)
	}
	switch t.answers = nil; step {
	case compare.Wait:
		t.dueAt = now + c.timeout(timing.Commit)
	case compare.Continue:
		c.comparedAt = now
	case compare.End:
		c.quarantine.verified = c.round.Began != 0 && len(c.round.Disputed) == 0
		t.last, t.verifies, t.urgentUntil = c.round, false, 0
		c.round, c.comparedAt = compare.Round{}, now
		if t.last.Began != 0 {
			t.dueAt = now + wire.Instant(c.cfg.Comparing.Interval)
		}
	}
	return t.pause
}

// HasSuspects reports whether the digests that were last judged differed.
func (c *Comparison) HasSuspects() bool { return c.round.HasSuspects() }

// Disputed returns the nodes whose replicas differ without a majority, if this one leads.
func (c *Comparison) Disputed() []kv.NodeID {
	if len(c.round.Disputed) > 0 {
		return c.round.Disputed
	}
	return c.term.last.Disputed
}

// Demand returns a round of this leader that began at since or later, and whether it is over. If
// there is none, it begins one. Repeat the call to keep the round urgent.
func (c *Comparison) Demand(now, since wire.Instant) (_ compare.Round, over bool) {
	switch {
	case len(c.state.desc.Replicas) == 1:
		return compare.Round{Began: now}, true
	case c.term.last.Began >= since:
		return c.term.last, true
	case c.round.Began < since:
		c.restart(now)
	}
	c.term.urgentUntil = now + c.timeout(urgentFor)
	return c.round, false
}
