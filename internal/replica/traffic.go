package replica

import (
	"bytes"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/mvcc"
	"github.com/miruvor/miruvor/internal/rangestat"
	"github.com/miruvor/miruvor/internal/wire"
)

// traffic counts the reads and writes that a replica serves.
type traffic struct {
	requests rangestat.Traffic
	// since is when the current window began, 0 before the first request.
	since wire.Instant
}

// note counts a request, if it reads or writes keys.
func (t *traffic) note(now wire.Instant, leader bool, req *wire.Request) {
	switch {
	case req.Range != nil:
		t.requests.Note(false, func() kv.Range { return req.Range.Range })
	case !leader:
		return
	case req.Txn != nil:
		t.requests.Note(!mvcc.ReadOnly(req.Txn), func() kv.Range {
			return hull(mvcc.Spans(req.Txn))
		})
	case req.Prepare != nil, req.MultiRead != nil:
		// Transactions over several shards would not gain by a split anywhere.
		t.requests.Note(req.Prepare != nil, func() kv.Range { return kv.Range{} })
	default:
		return
	}
	if t.since == 0 {
		t.since = now
	}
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
	t.since = now
	return t.requests.Measure(window, busy)
}
