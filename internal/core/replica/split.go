package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Splits turns a part of the shard's keys into a new shard, the child, on the same
// nodes. The versions of keys stay in place, because their engine keys do not contain
// the shard's ID. Those of the history and the lease index do.
//
//	planned ──entry──> copying ──> draining ──> frozen ──entry──> the child begins
//
// While copying, each replica copies the history and the lease index of the child's keys, and
// the states of leases, and writes new changes to both shards'. Once all that answer have finished,
// the leader admits no new transactions until none holds a lock or waits for a revision, and
// freezes: it serves no requests until it has applied the entry. Otherwise other replicas
// could have applied it, and the child could have new writes that this leader does not know.
type Splits struct {
	*group
	queue      *queue
	revisions  *Revisions
	reads      *reads
	locks      *locks
	clearings  *clearings
	feed       *eventFeed
	leases     *leaseIndex
	quarantine *Quarantine

	// planned is the next split in the cluster's map, nil for none; known counts the finished ones.
	planned *placement.Split
	known   uint64

	// proposed is the child for which this leader proposed to begin, 0 for none.
	proposed kv.ShardID
	copying  copying
	cleaning cleaning
	drain    drain
	// made is the split that was applied in this step.
	made *madeSplit
}

// madeSplit is an applied split. first means that the child's first leader is here.
type madeSplit struct {
	placement.Split
	first bool
	// closed is the closed revision from before the entry. Later ones don't cover the child's keys.
	closed kv.Revision
}

// copying is a replica's progress with copying for its child. The engine stores it
// beside the copy, so that copying continues after a restart. A snapshot of the shard
// replaces both.
type copying struct {
	mvcc.Inherit
	at    []byte
	begun bool
	done  bool
	// The states of leases are copied first, from nextLease on. No progress is stored before
	// they all are.
	nextLease kv.LeaseID
	hasLeases bool
	// durable means that the whole copy was flushed. The child's clients then wait only for
	// a short flush.
	durable bool
}

// cleaning is a replica's progress with deleting the history and lease index of
// given-up keys: on means that entries are left, from at on.
type cleaning struct {
	on bool
	at []byte
}

// drain has the time at which a leader may drain again, the deadline of the current
// attempt, and the limit of its duration, which grows with each failed attempt.
type drain struct {
	from, until wire.Instant
	limit       wire.Instant
}

// pauseKind is how far a leader pauses requests while it splits or merges its shard.
type pauseKind uint8

const (
	notPaused pauseKind = iota
	// draining leaders admit no new transactions.
	draining
	// frozen leaders serve no requests.
	frozen
)

const (
	// One step copies or deletes PartKeysMax/copiedPart entries: by default 100, which
	// takes some 0.1 ms. Requests wait for that at each of their steps.
	copiedPart = 100
	// drainMin is how long the first attempt to drain may take, and drainMax the
	// longest. Between two attempts the leader serves requests for drainPause.
	drainMin   = timing.Commit / 20
	drainMax   = 2 * timing.Commit
	drainPause = timing.Commit
	// reportTime is enough for followers to report that they are copying: two heartbeats.
	reportTime = timing.RoundTrip * 2 / 3
)

// Plan sets the planned split in the cluster's map, nil for none, and the map's number
// of finished splits.
func (s *Splits) Plan(p *placement.Split, known uint64) { s.planned, s.known = p, known }

// isUnknown reports whether the map lacks a child of the shard. The child then gets no
// requests yet.
func (s *Splits) isUnknown() bool { return s.state.desc.Splits > s.known }

// IsMade reports whether the shard has made the planned split. Its range does not tell: the
// child may have been merged into it again, and the plan be from an old map.
func (s *Splits) IsMade() bool { return s.planned != nil && s.isUnknown() }

// load finds the data that must still be copied or deleted.
func (s *Splits) load() error {
	s.copying, s.cleaning, s.made = copying{}, cleaning{}, nil
	s.role.pause = notPaused
	if err := s.loadCopying(); err != nil {
		return err
	}
	return s.eachRecord(keyspace.KindGivenUp, func([]byte, []byte) error {
		s.cleaning.on = true
		return nil
	})
}

func (s *Splits) loadCopying() error {
	split := s.state.desc.Split
	if split == nil {
		return nil
	}
	value, err := s.cfg.Engine.Get(inheritedKey(split.Child))
	if errors.Is(err, engine.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	in := recordReader{rest: value}
	s.copying = copying{begun: true, hasLeases: true, Inherit: s.inherit(in.revision())}
	s.copying.at = in.rest
	s.copying.done = len(in.rest) == 0
	in.rest = nil
	return in.end("inherited")
}

// inheritedKey returns the key of the progress. Earlier versions have theirs without the suffix,
// and don't keep the child's states of leases up to date. So neither resumes what the other began.
func inheritedKey(child kv.ShardID) []byte {
	return keyspace.MetaKey(nil, child, keyspace.KindInherited, byte(keyspace.KindLease))
}

// inherit describes the data to copy for the child, with the history up to a revision.
func (s *Splits) inherit(upTo kv.Revision) mvcc.Inherit {
	split := s.state.desc.Split
	return mvcc.Inherit{
		From: s.cfg.Shard, To: split.Child, Keys: split.Keys(s.state.desc.Range()), UpTo: upTo,
	}
}

// stepDown ends the pause. The log shows whether the split was made.
func (s *Splits) stepDown(*Output) { s.role.pause, s.drain, s.proposed = notPaused, drain{}, 0 }

// isCopying reports whether data is left to copy for a child.
func (s *Splits) isCopying() bool { return s.state.desc.Split != nil && !s.copying.done }

// isPreparing reports whether data is left to copy for a child, or to flush.
func (s *Splits) isPreparing() bool { return s.state.desc.Split != nil && !s.copying.durable }

// tick finds out whether a complete copy was flushed.
func (s *Splits) tick(wire.Instant, *Output) {
	if !s.isPreparing() || s.isCopying() {
		return
	}
	progress, err := s.cfg.Engine.DurableGet(inheritedKey(s.state.desc.Split.Child))
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		s.broken(s.state.applied.Index, "progress of the copy: %v", err)
	}
	s.copying.durable = bytes.Equal(progress, s.copying.progress())
}

// progress returns the stored form of c.
func (c *copying) progress() []byte {
	return append(binary.AppendUvarint(nil, uint64(c.UpTo)), c.at...)
}

// IsUnderWay reports whether the shard is being split, or still has history or lease
// index entries of keys that it gave up.
func (s *Splits) IsUnderWay() bool { return s.state.desc.Split != nil || s.cleaning.on }

func (s *Splits) pending() bool { return s.planned != nil || s.IsUnderWay() }

// hasWork reports whether work has something to do.
func (s *Splits) hasWork() bool {
	return s.role.installing == 0 && (s.cleaning.on || s.isCopying())
}

// work copies or deletes some entries, and reports whether there was anything to do.
func (s *Splits) work(out *Output) bool {
	if !s.hasWork() {
		return false
	}
	if s.cleaning.on {
		s.clean()
		return true
	}
	s.copyNext()
	out.FlushSoon = out.FlushSoon || s.copying.done
	return true
}

// copiedMax returns how many entries one step copies or deletes.
func (s *Splits) copiedMax() int { return max(1, s.cfg.Bounds.PartKeysMax/copiedPart) }

// copyNext copies the next entries for the child.
func (s *Splits) copyNext() {
	c, split := &s.copying, s.state.desc.Split
	b := s.cfg.Engine.NewBatch()
	var err error
	if !c.begun {
		c.begun, c.Inherit = true, s.inherit(s.state.applied.Revision)
		err = deleteIndexes(b, split.Child)
	}
	if err == nil && !c.hasLeases {
		c.nextLease, err = s.leases.states.copyTo(b, split.Child, c.nextLease, s.copiedMax())
		c.hasLeases = c.nextLease == 0
	}
	if err == nil && c.hasLeases {
		c.at, err = c.Copy(s.cfg.Engine, b, c.at, s.copiedMax())
		c.done = c.at == nil
		err = errors.Join(err, b.Set(inheritedKey(split.Child), c.progress()))
	}
	if err == nil {
		err = b.Commit()
	}
	if err != nil {
		s.broken(s.state.applied.Index, "copy for shard %v: %v", split.Child, err)
	}
}

// deleteIndexes deletes all data of a child from an earlier attempt.
func deleteIndexes(b engine.Batch, child kv.ShardID) error {
	for _, span := range keyspace.Spans(child, kv.Range{End: []byte{}}) {
		if err := b.DeleteRange(span.Start, span.End); err != nil {
			return err
		}
	}
	return nil
}

// clean deletes the next entries of keys that the shard has given up.
func (s *Splits) clean() {
	if s.cleaning.at == nil {
		s.reshaping.cleaned = cleanedHistory{}
	}
	b := s.cfg.Engine.NewBatch()
	next, err := mvcc.ForgetOthers(s.cfg.Engine, b, s.cfg.Shard, s.state.desc.Range(),
		s.cleaning.at, s.copiedMax())
	if err == nil && next == nil {
		err = b.Delete(keyspace.MetaKey(nil, s.cfg.Shard, keyspace.KindGivenUp))
	}
	if err == nil {
		err = b.Commit()
	}
	if err != nil {
		s.broken(s.state.applied.Index, "delete what belongs to others: %v", err)
	}
	s.reshaping.cleaned.reached(next)
	if s.cleaning = (cleaning{on: next != nil, at: next}); !s.cleaning.on {
		// Or each read of the history would step over the deleted entries.
		reclaimAll(s.cfg.Engine, keyspace.HistorySpan(s.cfg.Shard, 0, 0))
	}
}

// advance does the leader's next step.
func (s *Splits) advance(now wire.Instant, out *Output) {
	if s.planned == nil || !s.role.serving || s.IsMade() {
		return
	}
	switch d := &s.state.desc; {
	case d.Split == nil && s.proposed != s.planned.Child:
		if s.proposeEntry(appendSplit(s.planned)) {
			s.proposed = s.planned.Child
		}
	case d.Split == nil:
	case s.isPreparing():
		s.drain.from = now + s.timeout(reportTime)
	case s.role.pause == notPaused && s.hasCopyingFollower(now):
	case s.role.pause == notPaused && now >= s.drain.from && s.clearings.len() == 0:
		s.drain.limit = min(max(2*s.drain.limit, s.timeout(drainMin)), s.timeout(drainMax))
		s.role.pause, s.drain.until = draining, now+s.drain.limit
	case s.role.pause == draining && len(s.locks.order) == 0 && len(s.queue.evaluated) == 0:
		if s.proposeEntry(appendDivide(d.Split.Child)) {
			s.role.pause = frozen
		}
	case s.role.pause == draining && now >= s.drain.until:
		s.role.pause, s.drain.from = notPaused, now+s.timeout(drainPause)
		s.queue.evaluate(out)
	}
}

// hasCopyingFollower reports whether a voter that answers is still copying or flushing. It could
// not start its replica of the child, which might then have no majority.
func (s *Splits) hasCopyingFollower(now wire.Instant) bool {
	return slices.ContainsFunc(s.state.desc.Replicas, func(rep placement.Replica) bool {
		return s.backlogs[rep.ID].Copying && !rep.Learner && s.responsive(now, rep.ID)
	})
}

// apply begins the copying for a child.
func (s *Splits) apply(b engine.Batch, e *raftpb.Entry, body []byte) error {
	in := recordReader{rest: body}
	split := &placement.Split{Child: in.shard(), At: bytes.Clone(in.string())}
	if err := in.end("split"); err != nil {
		return err
	}
	d := &s.state.desc
	if d.Split != nil || !d.Range().Contains(split.At) || bytes.Equal(d.Start, split.At) ||
		e.GetIndex() <= d.SplitsAfter {
		return nil
	}
	d.Split, s.copying = split, copying{}
	return putDescriptor(b, *d)
}

// waitsFor reports whether an entry that starts the child can't be applied yet, because
// data is left to copy.
func (s *Splits) waitsFor(e *raftpb.Entry) bool {
	divides := e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0 &&
		e.GetData()[0] == kindDivide
	return divides && s.isCopying()
}

// applyDivide starts the child. Its first leader is on the node of the leader that
// proposed the entry: no other replica leads in the entry's term.
func (s *Splits) applyDivide(b engine.Batch, e *raftpb.Entry, body []byte) error {
	in := recordReader{rest: body}
	child := in.shard()
	if err := in.end("divide"); err != nil {
		return err
	}
	split := s.state.desc.Split
	if split == nil || split.Child != child {
		return nil
	}
	rest, upper := s.state.desc.Divide()
	if err := s.bootstrapChild(b, upper); err != nil {
		return err
	}
	first := s.role.leader && e.GetTerm() == s.role.term
	s.state.desc, s.made = rest, &madeSplit{*split, first, s.closed.upTo}
	s.revisions.chooseSource() // for the next entry, which may be in the same batch
	s.cleaning = cleaning{on: true}
	s.Postpone()
	if err := b.Set(keyspace.MetaKey(nil, s.cfg.Shard, keyspace.KindGivenUp), nil); err != nil {
		return err
	}
	return putDescriptor(b, rest)
}

// bootstrapChild writes the first state of the child, with this shard's applied revision and
// compaction floor.
func (s *Splits) bootstrapChild(b engine.Batch, child placement.Descriptor) error {
	if err := b.Delete(inheritedKey(child.Shard)); err != nil {
		return err
	}
	first := keyspace.Applied{
		Index: 1, Term: 1, Revision: s.state.applied.Revision, Ordered: s.state.applied.Ordered,
	}
	if err := putApplied(b, child.Shard, keyspace.KindApplied, first); err != nil {
		return err
	}
	if s.state.compacted > 0 {
		floor := keyspace.Applied{Index: 1, Term: 1, Revision: s.state.compacted}
		if err := putApplied(b, child.Shard, keyspace.KindCompacted, floor); err != nil {
			return err
		}
	}
	return errors.Join(s.quarantine.passTo(b, child.Shard), putDescriptor(b, child))
}

// Birth is a new shard after a split on this node. Its state is in the engine. The
// worker that serves it opens it once the state is durable.
type Birth struct {
	Shard kv.ShardID
	// First means that its first leader is here (Config.LeadsFirst).
	First bool
	// Counts, if set, has the numbers of its keys: see InheritCounts.
	Counts *rangestat.Index
	// Closed is what the parent had closed. Serializable reads would go back without it.
	Closed wire.Closed
}

// committed continues after a split, and refuses the requests for keys of the child.
func (s *Splits) committed(_ wire.Instant, out *Output) {
	if s.made == nil {
		return
	}
	birth := Birth{
		Shard: s.made.Child, First: s.made.first, Closed: wire.Closed{Revision: s.made.closed},
	}
	s.made, s.role.pause, s.drain = nil, notPaused, drain{}
	s.log.Info("was split", "at", s.state.desc.End, "child", birth.Shard,
		event.Split, event.Subject(birth.Shard))
	birth.Counts = s.derived.Split(s.cfg.Engine, s.state.desc.Range(), s.cfg.Bounds.PartKeysMax)
	out.Births = append(out.Births, birth)
	s.refuseOthers(out)
}

// refuseOthers refuses the requests for keys that now belong to another shard.
func (s *Splits) refuseOthers(out *Output) {
	s.queue.refuseOthers(out)
	s.reads.refuseOthers(out)
	s.feed.refuseOthers(out)
}

func appendSplit(p *placement.Split) []byte {
	return appendString(appendShard([]byte{kindSplit}, p.Child), p.At)
}

func appendDivide(child kv.ShardID) []byte { return appendShard([]byte{kindDivide}, child) }
