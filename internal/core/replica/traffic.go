package replica

import (
	"bytes"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// traffic counts the reads and writes that a replica serves.
type traffic struct {
	requests rangestat.Traffic
	// senders has the load that each node has sent to this leader.
	senders []sender
	// since is when the current window began, 0 before the first request.
	since wire.Instant
}

// sender is a node with its load, counted in reads.
type sender struct {
	node kv.NodeID
	load int64
}

// note counts a request, if it reads or writes keys.
func (t *traffic) note(now wire.Instant, from kv.NodeID, leader bool, req *wire.Request) {
	write := false
	switch {
	case req.Range != nil:
		t.requests.Note(false, 1, func() kv.Range { return keysRead(&req.Range.RangeRequest) })
	case !leader:
		return
	case req.Txn != nil:
		write = !mvcc.ReadOnly(req.Txn)
		operations := max(len(req.Txn.Success), len(req.Txn.Failure), len(req.Txn.Compares), 1)
		t.requests.Note(write, operations, func() kv.Range { return hull(mvcc.Spans(req.Txn)) })
		t.notePuts(req.Txn)
	case req.Deposit != nil:
		for _, v := range req.Deposit.Values {
			t.requests.NoteBytes(len(v.Data), func() kv.Range { return kv.PointRange(v.Key) })
		}
		return
	case req.Prepare != nil:
		write = true
		// Each transaction of a batch counts, unless they share their keys.
		locks := len(req.Prepare.Locks)
		txns := min(max(int(req.Prepare.Batch), 1), locks)
		for i := range txns {
			t.requests.Note(true, (locks+i)/txns, nil)
		}
		for _, v := range req.Prepare.Values {
			t.requests.NoteBytes(len(v.Data), nil)
		}
	case req.MultiRead != nil:
		t.requests.Note(false, len(req.MultiRead.Reads), nil)
	default:
		return
	}
	isBatch := req.Prepare != nil && req.Prepare.Batch > 0 // its clients are on any nodes
	if leader && !isBatch && (req.Range == nil || !req.Range.Serializable) {
		t.noteSender(from, write)
	}
	if t.since == 0 {
		t.since = now
	}
}

// keysRead returns the keys whose shards a range needs. A page without a count mostly ends in the
// shard of its first key.
func keysRead(req *kv.RangeRequest) kv.Range {
	if req.Limit > 0 && !req.WantCount && !req.CountOnly && !req.Reverse && req.Select == nil {
		return kv.PointRange(req.Start)
	}
	return req.Range
}

// notePuts counts the values that a transaction puts if it succeeds. A long one goes only to its
// own shard, also after a split that cuts the transaction.
func (t *traffic) notePuts(req *kv.TxnRequest) {
	for _, op := range req.Success {
		switch put := op.Put; {
		case op.Txn != nil:
			t.notePuts(op.Txn)
		case put != nil && (len(req.Success) == 1 || len(put.Value) >= wire.LongValueBytes):
			t.requests.NoteBytes(len(put.Value), func() kv.Range { return kv.PointRange(put.Key) })
		case put != nil:
			t.requests.NoteBytes(len(put.Value), nil)
		}
	}
}

func (t *traffic) noteSender(node kv.NodeID, write bool) {
	at := slices.IndexFunc(t.senders, func(s sender) bool { return s.node == node })
	if at < 0 {
		at, t.senders = len(t.senders), append(t.senders, sender{node: node})
	}
	if write {
		t.senders[at].load += kv.ReadsPerWrite
	} else {
		t.senders[at].load++
	}
}

// sentLeast is the load a second (kv.Traffic.Load) from which on its sender matters.
const sentLeast = 20

// mainSender returns the node that has sent three quarters of the load in a window, 0 if none has.
func (t *traffic) mainSender(window time.Duration) kv.NodeID {
	total := int64(0)
	for _, s := range t.senders {
		total += s.load
	}
	if float64(total) < sentLeast*kv.ReadsPerWrite*window.Seconds() {
		return 0
	}
	for _, s := range t.senders {
		if 4*s.load >= 3*total {
			return s.node
		}
	}
	return 0
}

// hull returns the smallest range that contains all spans.
func hull(spans []kv.Range) (all kv.Range) {
	for i, s := range spans {
		if i == 0 || bytes.Compare(s.Start, all.Start) < 0 {
			all.Start = s.Start
		}
		if i == 0 || all.End != nil && (s.End == nil || bytes.Compare(s.End, all.End) > 0) {
			all.End = s.End
		}
	}
	return all
}

// windowLeast keeps the first few requests from looking like a high rate.
const windowLeast = 100 * time.Millisecond

// MeasureTraffic returns the requests a second since the last call. From a load of busy
// on, it looks for the key that halves the load: see rangestat.Traffic.
func (r *Replica) MeasureTraffic(now wire.Instant, busy int64) kv.Traffic {
	t := &r.traffic
	window := max(time.Duration(now-t.since), windowLeast)
	if r.cfg.Shard.IsTenant() {
		busy = 0 // it is never split, and no status may show its keys
	}
	result := t.requests.Measure(window, busy, HasOwnRevisions(&r.state.desc))
	result.MostlyFrom = t.mainSender(window)
	t.since, t.senders = now, t.senders[:0]
	return result
}
