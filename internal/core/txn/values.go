package txn

import (
	"errors"
	"iter"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// A shard stores long values with the locks, and the commit record only refers to them. So they
// pass through no other shard. If the node that has the call coordinates, they are in the Prepare.
// Otherwise it deposits them with the shards' leaders first (docs/decisions/0065).

// ErrNoValues means that a shard's leader lacks values that were deposited.
var ErrNoValues = errors.New("txn: the values must be deposited again")

// puts yields the puts of all branches, depth first.
func puts(req *kv.TxnRequest) iter.Seq[*kv.PutRequest] {
	return func(yield func(*kv.PutRequest) bool) { walkPuts(req, yield) }
}

func walkPuts(req *kv.TxnRequest, yield func(*kv.PutRequest) bool) bool {
	for _, ops := range [2][]kv.Op{req.Success, req.Failure} {
		for _, op := range ops {
			if op.Put != nil && !yield(op.Put) || op.Txn != nil && !walkPuts(op.Txn, yield) {
				return false
			}
		}
	}
	return true
}

// hasValueOf reports whether a transaction may put a value of at least so many bytes.
func hasValueOf(req *kv.TxnRequest, bytes int) bool {
	return !walkPuts(req, func(put *kv.PutRequest) bool { return len(put.Value) < bytes })
}

// WithOwnPuts returns a copy of a transaction whose puts may be changed.
func WithOwnPuts(req *kv.TxnRequest) *kv.TxnRequest {
	out := *req
	out.Success, out.Failure = slices.Clone(req.Success), slices.Clone(req.Failure)
	for _, ops := range [2][]kv.Op{out.Success, out.Failure} {
		for i, op := range ops {
			switch {
			case op.Put != nil:
				ops[i].Put = new(*op.Put)
			case op.Txn != nil:
				ops[i].Txn = WithOwnPuts(op.Txn)
			}
		}
	}
	return &out
}

// Deposit takes the values of at least bytesMin out of a transaction; none if that is 0. It returns
// the rest, and a Deposit for each of their shards. The caller sets the timeouts.
func Deposit(
	req *kv.TxnRequest, bytesMin int, m *placement.Map, newID func() wire.TxnID,
) (rest *wire.Sequence, deposits []wire.Request) {
	if bytesMin == 0 || !hasValueOf(req, bytesMin) {
		return &wire.Sequence{Txn: *req}, nil
	}
	rest = &wire.Sequence{Txn: *WithOwnPuts(req)}
	for put := range puts(&rest.Txn) {
		if len(put.Value) < bytesMin {
			rest.Deposits = append(rest.Deposits, wire.TxnID{})
			continue
		}
		shard, value := m.Locate(put.Key).ID, wire.Value{ID: newID(), Key: put.Key, Data: put.Value}
		at := slices.IndexFunc(deposits, func(d wire.Request) bool { return d.Shard == shard })
		if at < 0 {
			at = len(deposits)
			deposits = append(deposits, wire.Request{Shard: shard, Deposit: &wire.Deposit{}})
		}
		deposits[at].Deposit.Values = append(deposits[at].Deposit.Values, value)
		rest.Deposits, put.Value = append(rest.Deposits, value.ID), nil
		rest.DepositedBytes += uint32(len(value.Data))
	}
	return rest, deposits
}

// SendValues puts the values of at least bytesMin into the Prepares. The try must not clear.
func (t *Try) SendValues(bytesMin int) {
	for put := range puts(t.req) {
		if len(put.Value) >= bytesMin {
			t.addValue(put, wire.Value{Data: put.Value})
		}
	}
}

// UseDeposits names the wire.Sequence.Deposits of a transaction of the try in the Prepares. A shard
// sends back a value that the try may read, and Evaluate then sets it in the put.
func (t *Try) UseDeposits(req *kv.TxnRequest, ids []wire.TxnID) {
	for put := range puts(req) {
		if len(ids) == 0 {
			return
		}
		if id := ids[0]; id != (wire.TxnID{}) {
			t.addValue(put, wire.Value{ID: id, Read: t.partOf(put.Key).readsValue(put.Key)})
		}
		ids = ids[1:]
	}
}

func (t *Try) partOf(key []byte) *part { return t.byShard[t.shards.Locate(key).ID] }

func (t *Try) addValue(put *kv.PutRequest, v wire.Value) {
	if t.prepared == nil {
		t.prepared, t.lacking = map[*kv.PutRequest]uint32{}, map[*kv.PutRequest]bool{}
	}
	p := t.partOf(put.Key)
	p.prepare.Values, p.puts = append(p.prepare.Values, v), append(p.puts, put)
	t.prepared[put] = uint32(len(p.puts))
}

// readsValue reports whether an operation or a compare may need the value of a key. Whatever needs
// a new value has a read of the old one.
func (p *part) readsValue(key []byte) bool {
	if p.valuesRead == nil {
		ranges := []kv.Range{}
		for _, r := range p.prepare.MultiRead.Reads {
			if !r.KeysOnly || r.Select != nil {
				ranges = append(ranges, r.Range)
			}
		}
		p.valuesRead = new(kv.JoinRanges(ranges))
	}
	return p.valuesRead.Overlaps(kv.PointRange(key))
}

// takeValues notes which deposits the shards lack, and sets those that they have sent.
func (t *Try) takeValues() {
	for _, p := range t.parts {
		for i, asked := range p.prepare.Values {
			if got := p.prepared.Values[i]; got.ID != asked.ID {
				t.lacking[p.puts[i]] = true
			} else if asked.Read {
				p.puts[i].Value = got.Data
			}
		}
	}
}

// lacksValues reports whether a shard lacks a value of a transaction.
func (t *Try) lacksValues(req *kv.TxnRequest) bool {
	return len(t.lacking) > 0 &&
		!walkPuts(req, func(put *kv.PutRequest) bool { return !t.lacking[put] })
}

// Prepared implements mvcc.Answers.
func (t *Try) Prepared(req *kv.PutRequest) uint32 { return t.prepared[req] }
