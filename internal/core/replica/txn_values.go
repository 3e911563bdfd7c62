package replica

import (
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// deposits has the long values that a leader has got ahead of their Prepares. It may lose them at
// any time: only a prepare entry makes them durable, and its answer says which it has.
type deposits struct {
	noops
	*group
	byID  map[wire.TxnID]deposit
	bytes int
}

type deposit struct {
	data  []byte
	until wire.Instant
	// isSpare is set if a batch has committed without the value.
	isSpare bool
}

// spareFor is how long a spare value is kept. Its transaction may be in the next batch.
const spareFor = wire.Instant(time.Second)

func (d *deposits) submit(now wire.Instant, from Origin, req *wire.Deposit, out *Output) {
	spans := make([]kv.Range, len(req.Values))
	for i := range spans {
		spans[i] = kv.PointRange(req.Values[i].Key)
	}
	if d.bytes >= d.cfg.Bounds.QueueBytesMax {
		d.dropIf(func(v deposit) bool { return v.isSpare })
	}
	switch {
	case !d.covers(spans):
		d.answer(from, &wire.Response{Code: wire.CodeWrongShard}, out)
		return
	case d.bytes >= d.cfg.Bounds.QueueBytesMax:
		d.fail(from, kv.ErrTooManyRequests, out)
		return
	case d.byID == nil:
		d.byID = map[wire.TxnID]deposit{}
	}
	for _, v := range req.Values {
		d.bytes += len(v.Data) - len(d.byID[v.ID].data)
		d.byID[v.ID] = deposit{data: v.Data, until: now + wire.Instant(req.Timeout)}
	}
	d.answer(from, &wire.Response{Outcome: &wire.Outcome{}}, out)
}

// valuesOf returns the values of a Prepare for its record, and their IDs, which are zero unless
// they are deposited. These stay until it commits, since a batch that is aborted runs again.
func (d *deposits) valuesOf(asked []wire.Value) (values [][]byte, ids []wire.TxnID) {
	for _, v := range asked {
		if v.ID != (wire.TxnID{}) {
			v.Data = d.byID[v.ID].data
		}
		values, ids = append(values, v.Data), append(ids, v.ID)
	}
	return values, ids
}

// spend drops the values of a Prepare that its effect writes, and marks the others as spare. The
// effect has been checked.
func (d *deposits) spend(ids []wire.TxnID, rev kv.Revision, effect []byte) {
	if len(ids) == 0 || len(d.byID) == 0 {
		return
	}
	parts, _ := decodePart(rev, effect)
	for _, p := range parts {
		for _, w := range p.Writes {
			if w.Prepared != 0 {
				d.drop(ids[w.Prepared-1])
			}
		}
	}
	for _, id := range ids {
		if v, ok := d.byID[id]; ok {
			v.isSpare = true
			d.byID[id] = v
		}
	}
}

func (d *deposits) drop(id wire.TxnID) {
	d.bytes -= len(d.byID[id].data)
	delete(d.byID, id)
}

func (d *deposits) dropIf(isDone func(deposit) bool) {
	for id, v := range d.byID {
		if isDone(v) {
			d.drop(id)
		}
	}
}

func (d *deposits) tick(now wire.Instant, _ *Output) {
	for id, v := range d.byID {
		if v.isSpare {
			v.until = min(v.until, now+spareFor)
			d.byID[id] = v
		}
	}
	d.dropIf(func(v deposit) bool { return now >= v.until })
}

func (d *deposits) stepDown(*Output) { d.byID, d.bytes = nil, 0 }

func (d *deposits) pending() bool { return len(d.byID) > 0 }

// answerValues returns wire.Prepared.Values.
func (p *prepareRecord) answerValues(asked []wire.Value) (answers []wire.Value) {
	for i, v := range asked[:min(len(asked), len(p.values))] {
		switch {
		case len(p.values[i]) == 0:
			answers = append(answers, wire.Value{})
		case v.Read:
			answers = append(answers, wire.Value{ID: v.ID, Data: p.values[i]})
		default:
			answers = append(answers, wire.Value{ID: v.ID})
		}
	}
	return answers
}

// setValues gives the writes of the transaction the values that they refer to.
func (p *prepareRecord) setValues(parts []mvcc.BatchPart) error {
	for _, part := range parts {
		for i := range part.Writes {
			w := &part.Writes[i]
			if w.Prepared == 0 {
				continue
			}
			if uint64(w.Prepared) > uint64(len(p.values)) || len(p.values[w.Prepared-1]) == 0 {
				return fmt.Errorf("transaction %v has not prepared the value of %q", p.txn, w.Key)
			}
			w.Value, w.Prepared = p.values[w.Prepared-1], 0
		}
	}
	return nil
}
