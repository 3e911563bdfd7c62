package sim

import (
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// RecordOp is a client's request about a record of the cluster, and its response.
type RecordOp struct {
	Request  wire.RecordRequest
	Response *kv.Record
	// Known is the data that the client has for the version of its request.
	Known []byte
}

// whole returns the data that a write stores, or that the client has after a read.
func (o *RecordOp) whole() []byte {
	switch req := &o.Request; {
	case req.Append:
		return slices.Concat(o.Known, req.Data)
	case req.Replace:
		return req.Data
	case o.Response.IsTail || o.Response.Version == req.Version:
		return slices.Concat(o.Known, o.Response.Data)
	}
	return o.Response.Data
}

func (o *RecordOp) String() string {
	text := fmt.Sprintf("record: read, known is %d", o.Request.Version)
	if o.Request.Append {
		text = fmt.Sprintf("record: append %q to %d", o.Request.Data, o.Request.Version)
	} else if o.Request.Replace {
		text = fmt.Sprintf("record: replace %d by %q", o.Request.Version, o.Request.Data)
	}
	if r := o.Response; r != nil {
		text += fmt.Sprintf(" = %q of %d", r.Data, r.Version)
	}
	return text
}

// drawRecord returns an operation that reads a record, or replaces or appends to the last version
// that the client saw.
func (w *alarmClient) drawRecord() *Op {
	req := wire.RecordRequest{Name: kv.RecordAuth, Version: w.record.Version}
	if w.c.chance(0.5) {
		id := w.c.nextOp()
		req.Replace, req.Data = true, fmt.Appendf(nil, "%d;", id)
		req.Append = id%4 != 0 && req.Version != 0 && !w.c.id.IsTenant() &&
			w.c.shards.System.Format >= feature.FormatAppends
	}
	return &Op{Record: &RecordOp{Request: req, Known: w.record.Data}}
}

// seeRecord remembers the record in an answer. After a failure it forgets the record,
// and the next operation reads it.
func (w *alarmClient) seeRecord(op *Op) {
	switch {
	case op.Record == nil:
	case op.Err != nil:
		w.record = kv.Record{}
	default:
		w.record = kv.Record{Version: op.Record.Response.Version, Data: op.Record.whole()}
	}
}

// checkRecords checks that the versions of the record have one order: each replaced the
// previous one, and all operations that began after its answer saw it or a later one.
func (c *checker) checkRecords() error {
	var ops []*Op
	written := map[string]*Op{}
	next := map[uint64]*Op{}
	for _, op := range c.history.Ops {
		// A request that arrived twice was carried out, and then refused.
		if op.Record == nil || op.Outcome() == Refused && !c.history.Repeats {
			continue
		}
		ops = append(ops, op)
		if !op.Record.Request.Replace {
			continue
		}
		req := &op.Record.Request
		written[string(op.Record.whole())] = op
		if op.Outcome() != Done {
			continue
		}
		if other := next[req.Version]; other != nil {
			return fmt.Errorf("version %d was replaced twice:\n%v\n%v", req.Version, other, op)
		}
		next[req.Version] = op
		if op.Record.Response.Version <= req.Version {
			return fmt.Errorf("%w: the new version is not above the old one\n%v", errRecord, op)
		}
	}
	for _, op := range ops {
		if op.Outcome() != Done {
			continue
		}
		if err := checkRecordOp(op, ops, written); err != nil {
			return fmt.Errorf("%w\n%v", err, op)
		}
	}
	return nil
}

var errRecord = errors.New("a record is wrong")

// checkRecordOp checks the answer to one operation.
func checkRecordOp(op *Op, ops []*Op, written map[string]*Op) error {
	req, resp := &op.Record.Request, op.Record.Response
	if data := string(op.Record.whole()); !req.Replace && resp.Version != req.Version {
		by := written[data]
		switch {
		case by == nil:
			return fmt.Errorf("%w: nobody wrote %q", errRecord, data)
		case by.Begin > op.End:
			return fmt.Errorf("%w: it was written later", errRecord)
		case by.Outcome() == Done && by.Record.Response.Version != resp.Version:
			return fmt.Errorf("%w: it has another version than its writer was told", errRecord)
		}
	}
	for _, before := range ops {
		if before.Outcome() != Done || before.End > op.Begin {
			continue
		}
		if seen := before.Record.Response.Version; seen > resp.Version ||
			seen == resp.Version && req.Replace {
			return fmt.Errorf("%w: version %d was seen before by\n%v", errRecord, seen, before)
		}
	}
	return nil
}
