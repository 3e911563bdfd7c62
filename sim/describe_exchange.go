package sim

import (
	"fmt"
	"strings"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// describeDemand describes a node's request to another: one of its own, or a shard's
// part of a client's request.
func describeDemand(r *wire.Request) string {
	switch {
	case r.MultiRead != nil:
		return describeMultiRead(r.MultiRead)
	case r.Versions != nil:
		return fmt.Sprintf("versions %+v", *r.Versions)
	case r.Prepare != nil:
		return describePrepare(r.Prepare)
	case r.Decide != nil:
		return describeDecide(r.Decide)
	case r.Resolve != nil:
		q := r.Resolve
		return fmt.Sprintf("resolve %s prepare index %d commit %v at %v effect %d bytes",
			describeTxnID(q.Txn), q.PrepareIndex, q.Commit, q.Revision, len(q.Effect))
	case r.CheckTxn != nil:
		return fmt.Sprintf("check txn %s for %v", describeTxnID(r.CheckTxn.Txn), r.CheckTxn.Shard)
	case r.PollEvents != nil:
		return fmt.Sprintf("poll %x of %v after %v want %v", r.PollEvents.Poller, r.PollEvents.Keys,
			r.PollEvents.After, r.PollEvents.Want)
	case r.Close != nil:
		return fmt.Sprintf("close %v", r.Close.Revision)
	case r.Lease != nil:
		q := r.Lease
		return fmt.Sprintf("lease op %d id %d ttl %d %v", q.Op, q.ID, q.TTL, q.Shard)
	case r.Compact != nil:
		return fmt.Sprintf("compact %v", r.Compact.Revision)
	case r.Compare != nil:
		return fmt.Sprintf("compare %+v", *r.Compare)
	case r.Alarm != nil:
		return (&AlarmOp{Request: *r.Alarm}).String()
	case r.Record != nil:
		return (&RecordOp{Request: *r.Record}).String()
	}
	return "nothing"
}

func describeTxnID(id wire.TxnID) string { return fmt.Sprintf("%v.%x", id.Node, id.Seq) }

func describeMultiRead(q *wire.MultiRead) string {
	var text strings.Builder
	fmt.Fprintf(&text, "multi-read at %v:", q.At)
	for i := range q.Reads {
		text.WriteString(" " + describeRange(&q.Reads[i]) + ";")
	}
	return text.String()
}

func describePrepare(q *wire.Prepare) string {
	var text strings.Builder
	fmt.Fprintf(&text, "prepare %s primary %v", describeTxnID(q.Txn), q.Primary)
	for _, l := range q.Locks {
		mode := "read"
		if l.Write {
			mode = "write"
		}
		fmt.Fprintf(&text, " lock %v %s;", l.Range, mode)
	}
	if len(q.Leases) > 0 {
		fmt.Fprintf(&text, " leases %d;", q.Leases)
	}
	return text.String() + " " + describeMultiRead(&q.MultiRead)
}

func describeDecide(q *wire.Decide) string {
	var text strings.Builder
	fmt.Fprintf(&text, "commit %s prepare index %d at %v effect %d bytes",
		describeTxnID(q.Txn), q.PrepareIndex, q.Revision, len(q.Effect))
	for i := range q.Others {
		text.WriteString(" " + describePart(&q.Others[i]))
	}
	return text.String()
}

func describePart(p *wire.Part) string {
	return fmt.Sprintf("%v prepare index %d effect %d bytes",
		p.Shard, p.PrepareIndex, len(p.Effect))
}

// describeReply describes the response to such a request.
func describeReply(r *wire.Response) string {
	switch {
	case r.MultiRead != nil:
		return describeMultiReadResponse(r.MultiRead)
	case r.Versions != nil:
		return fmt.Sprintf("%d versions, next %v", len(r.Versions.Versions), r.Versions.Next)
	case r.Prepared != nil:
		text := fmt.Sprintf("prepared index %d", r.Prepared.PrepareIndex)
		if len(r.Prepared.Missing) > 0 {
			text += fmt.Sprintf(" missing leases %d", r.Prepared.Missing)
		}
		return text + " " + describeMultiReadResponse(&r.Prepared.MultiRead)
	case r.Outcome != nil:
		return describeOutcome(r.Outcome)
	case r.EventBatch != nil:
		return describeEventBatch(r.EventBatch)
	case r.Closed != nil:
		return fmt.Sprintf("closed %v from index %d", r.Closed.Revision, r.Closed.Index)
	case r.Lease != nil:
		l := &r.Lease.Lease
		return fmt.Sprintf("lease %d ttl %d of %d at %v, %d keys, %d ids, shards %v", l.ID, l.TTL,
			l.Granted, l.Revision, len(l.Keys), len(r.Lease.IDs), r.Lease.Shards)
	case r.Compacted != nil:
		return fmt.Sprintf("compacted %v, current %v", r.Compacted.Floor, r.Compacted.Current)
	case r.Alarms != nil:
		return fmt.Sprintf("alarms %v as of %d, term %d", r.Alarms.Raised, r.Alarms.Index,
			r.Alarms.Term)
	case r.Record != nil:
		return fmt.Sprintf("record %q of %d", r.Record.Data, r.Record.Version)
	}
	return ""
}

func describeMultiReadResponse(p *wire.MultiReadResponse) string {
	var text strings.Builder
	text.WriteString("multi-read")
	for i := range p.Results {
		part := &p.Results[i]
		if part.Code != wire.CodeOK {
			fmt.Fprintf(&text, " code %d %s;", part.Code, part.Text)
			continue
		}
		text.WriteString(" " + describeRangeResponse(&part.Range) + ";")
	}
	return text.String()
}

func describeOutcome(p *wire.Outcome) string {
	switch p.State {
	case wire.OutcomeAborted:
		return "outcome aborted"
	case wire.OutcomeCommitted:
		text := fmt.Sprintf("outcome committed at %v", p.Revision)
		if p.Part != nil {
			text += " " + describePart(p.Part)
		}
		return text
	}
	return "outcome pending"
}

func describeEventBatch(p *wire.EventBatch) string {
	if p.Compacted != 0 {
		return fmt.Sprintf("events: compacted up to %v", p.Compacted)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "events up to %v", p.UpTo)
	for i := range p.Events {
		e := &p.Events[i]
		if e.Deleted {
			fmt.Fprintf(&text, " delete %s@%v.%d", e.KV.Key, e.KV.ModRevision, e.Sub)
			continue
		}
		fmt.Fprintf(&text, " put %s.%d", describeKV(e.KV), e.Sub)
	}
	return text.String()
}
