package replica

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// crossing parses the requests of a transaction over several shards, which name the
// transaction by a number:
//
//	prepare 1 [primary=2] [wait] [at=5] [lease=7] w=a r=b..c [past=a@4]
//	                                              (locks and reads them)
//	prepare 1 count=a..f                          (locks and counts them, to clear the range)
//	decide 1 index=3 rev=20 [a=x] [other=2:7]     resolve 1 [index=3] [rev=20 a=x]
//	decide 1 index=3 rev=20 clear=0               (all that is locked goes, 0 is the first)
//	decide 1 index=3 rev=20 g=x range=a..f@1      (g is put, and a..f goes from position 1 on)
//	check-txn 1                                   multi-read 9 a b..c
//
// The default primary is this shard. A resolve without a revision aborts the
// transaction.
func (s *story) crossing(req *wire.Request, words []string) bool {
	what, words := words[0], words[1:]
	switch what {
	case "prepare":
		req.Prepare = s.prepare(words)
	case "multi-read":
		req.MultiRead = &wire.MultiRead{At: s.revision(words[0])}
		for _, word := range words[1:] {
			read := kv.RangeRequest{Range: span(word)}
			req.MultiRead.Reads = append(req.MultiRead.Reads, read)
		}
	case "decide":
		d := &wire.Decide{Txn: txnID(words[0])}
		d.PrepareIndex, d.Revision, d.Effect = s.ending(words[1:],
			func(shard kv.ShardID, index uint64) {
				d.Others = append(d.Others, wire.Part{Shard: shard, PrepareIndex: index})
			})
		req.Decide = d
	case "resolve":
		d := &wire.Resolve{Txn: txnID(words[0])}
		d.PrepareIndex, d.Revision, d.Effect = s.ending(words[1:], nil)
		d.Commit = d.Revision != 0
		req.Resolve = d
	case "check-txn":
		req.CheckTxn = &wire.CheckTxn{Txn: txnID(words[0]), Shard: 2}
	default:
		return false
	}
	return true
}

func txnID(word string) wire.TxnID {
	id := wire.TxnID{Node: 9}
	_, _ = fmt.Sscan(word, &id.Seq)
	return id
}

// span parses a key, or a range as in a..c.
func span(word string) kv.Range {
	if start, end, ok := strings.Cut(word, ".."); ok {
		return kv.Range{Start: []byte(start), End: []byte(end)}
	}
	return kv.PointRange([]byte(word))
}

func (s *story) prepare(words []string) *wire.Prepare {
	req := &wire.Prepare{Txn: txnID(words[0]), Primary: 1}
	for _, word := range words[1:] {
		name, value, _ := strings.Cut(word, "=")
		switch name {
		case "primary":
			req.Primary = kv.ShardID(s.revision(value))
		case "wait":
			req.Wait = true
		case "lease":
			req.Leases = append(req.Leases, kv.LeaseID(s.revision(value)))
		case "at":
			req.MultiRead.At = s.revision(value)
		case "count":
			req.Locks = append(req.Locks, wire.Lock{Range: span(value), Write: true})
			req.MultiRead.Reads = append(req.MultiRead.Reads,
				kv.RangeRequest{Range: span(value), CountOnly: true})
		case "past":
			key, rev, _ := strings.Cut(value, "@")
			req.MultiRead.Reads = append(req.MultiRead.Reads,
				kv.RangeRequest{Range: span(key), Revision: s.revision(rev)})
		default:
			req.Locks = append(req.Locks, wire.Lock{Range: span(value), Write: name == "w"})
			req.MultiRead.Reads = append(req.MultiRead.Reads, kv.RangeRequest{Range: span(value)})
		}
	}
	return req
}

// ending parses the outcome of a transaction: its prepare index, revision and writes.
func (s *story) ending(
	words []string, other func(kv.ShardID, uint64),
) (index uint64, rev kv.Revision, effect []byte) {
	part := &mvcc.Part{}
	var ranges []mvcc.ClearRange
	for _, word := range words {
		name, value, _ := strings.Cut(word, "=")
		switch name {
		case "index":
			index = uint64(s.revision(value))
		case "rev":
			rev = s.revision(value)
		case "other":
			shard, of, _ := strings.Cut(value, ":")
			other(kv.ShardID(s.revision(shard)), uint64(s.revision(of)))
		case "range":
			keys, sub, _ := strings.Cut(value, "@")
			r := mvcc.ClearRange{Range: span(keys), Sub: uint32(s.revision(sub))}
			ranges = append(ranges, r)
		case "clear":
			return index, rev, mvcc.AppendClear(nil, mvcc.Clear{Sub: uint32(s.revision(value))})
		default:
			part.Writes = append(part.Writes, mvcc.Write{
				Key: []byte(name), Value: []byte(value), Create: rev, Version: 1,
			})
			part.Subs = append(part.Subs, uint32(len(part.Subs)))
		}
	}
	if len(ranges) > 0 {
		effect = mvcc.AppendMixed(nil, mvcc.Mixed{Ranges: ranges, Part: *part})
	} else if len(part.Writes) > 0 {
		effect = mvcc.AppendPart(nil, part)
	}
	return index, rev, effect
}

// heard n=1 pending|aborted|index=3 rev=20 a=x: the answer to the oldest request to
// another shard; a commit has its writes here.
func (s *story) heard() {
	n := s.node()
	ask := n.asks[0]
	n.asks = n.asks[1:]
	told := &wire.Outcome{State: wire.OutcomeCommitted}
	switch strings.TrimSpace(s.d.Input) {
	case "pending":
		told.State = wire.OutcomePending
	case "aborted":
		told.State = wire.OutcomeAborted
	default:
		part := &wire.Part{Shard: 1}
		part.PrepareIndex, told.Revision, part.Effect = s.ending(strings.Fields(s.d.Input), nil)
		told.Part = part
	}
	n.input(func(r *Replica, _ *Output) {
		r.ReceiveAnswer(&ask, &wire.Response{Outcome: told})
	})
}

// locks n=1: the transactions that hold locks, those that wait, and the known outcomes.
func (s *story) locks() {
	r := s.node().replica
	for _, h := range r.locks.order {
		var b strings.Builder
		for _, l := range h.locks {
			fmt.Fprintf(&b, " %s", l.Start)
			if l.Write {
				b.WriteString("!")
			}
		}
		if c := h.clear; c != nil {
			fmt.Fprintf(&b, ", clears it at %v from %q on,", c.rev, c.next)
		}
		s.c.sayf("transaction %d holds%s above %v, prepared at index %d, primary %v",
			h.txn.Seq, b.String(), h.lower, h.prepareIndex, h.primary)
	}
	for _, w := range r.prepares.waiting {
		s.c.sayf("transaction %d waits", w.req.Txn.Seq)
	}
	bySeq := func(a, b *outcome) int { return cmp.Compare(a.txn.Seq, b.txn.Seq) }
	kept := slices.SortedFunc(maps.Values(r.decisions.lastAborts), bySeq)
	for _, o := range slices.Concat(r.decisions.order, kept) {
		text := fmt.Sprintf("transaction %d: %s", o.txn.Seq, showOutcome(&wire.Outcome{
			State: o.state, Revision: o.revision,
		}))
		if o.unresolved {
			text += ", others have to be told"
		}
		s.c.sayf("%s", text)
	}
	s.c.sayf("blocked: %d transactions, %d reads; closed %v", len(r.queue.blocked),
		r.reads.countWaiting(forLocks), r.closed.upTo)
}

func showReadResults(g *wire.MultiReadResponse) string {
	var b strings.Builder
	for i := range g.Results {
		if p := &g.Results[i]; p.Code != wire.CodeOK {
			fmt.Fprintf(&b, " (%s)", p.Text)
			continue
		}
		if n := g.Results[i].Range.Count; n > 0 {
			fmt.Fprintf(&b, " %d keys,", n)
		}
		b.WriteString(showPairs(&g.Results[i].Range))
	}
	return b.String()
}

func showOutcome(o *wire.Outcome) string {
	switch o.State {
	case wire.OutcomeAborted:
		return "aborted"
	case wire.OutcomeCommitted:
		text := fmt.Sprintf("committed at %v", o.Revision)
		if o.Part != nil {
			text += fmt.Sprintf(", prepare index %d there", o.Part.PrepareIndex)
		}
		return text
	}
	return "noted"
}

func showAsk(a *Ask) string {
	if m := a.Request.Merge; m != nil {
		return fmt.Sprintf("step %d of merge %d", m.Step, m.Number)
	}
	if told := a.Request.Resolve; told != nil {
		return fmt.Sprintf("tells %v that transaction %d is committed at %v", a.Shard,
			told.Txn.Seq, told.Revision)
	}
	return fmt.Sprintf("asks %v what became of transaction %d", a.Shard,
		a.Request.CheckTxn.Txn.Seq)
}
