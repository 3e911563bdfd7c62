package mvcc

import (
	"bytes"

	"github.com/miruvor/miruvor/internal/kv"
)

// keyDeletes is the state of a transaction that deletes a list of keys, as the end of a lease
// does. None of its operations sees another, so a part can go on where the last one stopped.
type keyDeletes struct {
	// results are those of the operations that have run. The first unwritten of them came
	// before any write.
	results   []kv.Result
	unwritten int
	writes    []Write
	// spent is what they have taken of the request's budget.
	spent int
}

// singleKeyCost is how many keys of a range can be read in the time of a single one.
const singleKeyCost = 4

// deletesKeyList reports whether req only deletes several single keys, ascending, each in a
// nested transaction that compares nothing but that key.
func deletesKeyList(req *kv.TxnRequest) bool {
	if len(req.Success) < 2 || len(req.Compares) > 0 || len(req.Failure) > 0 {
		return false
	}
	var last []byte
	for i := range req.Success {
		key := deletedKey(req.Success[i].Txn)
		if bytes.Compare(key, last) <= 0 {
			return false
		}
		last = key
	}
	return true
}

// deletedKey returns the key that txn deletes, if it names no other and returns no value.
// Otherwise it returns nil.
func deletedKey(txn *kv.TxnRequest) []byte {
	if txn == nil || len(txn.Success) != 1 || len(txn.Failure) > 0 {
		return nil
	}
	del := txn.Success[0].Delete
	if del == nil || del.PrevKV || !del.IsPoint() {
		return nil
	}
	for i := range txn.Compares {
		if c := &txn.Compares[i]; len(c.RangeEnd) > 0 || !bytes.Equal(c.Key, del.Start) {
			return nil
		}
	}
	return del.Start
}

// keyListSpans returns the keys of a transaction that deletesKeyList, each once.
func keyListSpans(req *kv.TxnRequest) []kv.Range {
	spans := make([]kv.Range, len(req.Success))
	for i := range req.Success {
		spans[i] = req.Success[i].Txn.Success[0].Delete.Range
	}
	return spans
}

// singleKeysMax returns how many single keys this part may read.
func (p *Progress) singleKeysMax() int { return max(p.keysLeft/singleKeyCost, 1) }

// takesKeyList reports whether req deletes a list of keys that is too long for one part.
func (p *Progress) takesKeyList(req *kv.TxnRequest) bool {
	return p != nil &&
		(p.deletes != nil || len(req.Success) > p.singleKeysMax() && deletesKeyList(req))
}

// deleteKeyList evaluates the next part of a transaction that deletesKeyList. It returns
// ErrUnfinished if keys are left.
func (e *evaluator) deleteKeyList(req *kv.TxnRequest) (Evaluation, error) {
	p, n := e.view.Progress, len(req.Success)
	if p.deletes == nil {
		p.deletes = &keyDeletes{results: make([]kv.Result, 0, n), writes: make([]Write, 0, n)}
	}
	d := p.deletes
	e.budget.spent = d.spent
	for _, op := range req.Success[len(d.results):min(len(d.results)+p.singleKeysMax(), n)] {
		response, err := e.deleteListed(op.Txn, d)
		if err != nil {
			return Evaluation{}, err
		}
		if d.results = append(d.results, kv.Result{Txn: response}); len(d.writes) == 0 {
			d.unwritten++
		}
	}
	if d.spent = e.budget.spent; len(d.results) < n {
		return Evaluation{}, ErrUnfinished
	}
	e.effect.writes = d.writes
	for _, result := range d.results[d.unwritten:] {
		result.Txn.Revision = e.revision() // each part has had another
	}
	return Evaluation{
		Response: kv.TxnResponse{Revision: e.revision(), Succeeded: true, Results: d.results},
		Writes:   d.writes, Spent: d.spent, own: e.effect.rev,
	}, nil
}

// deleteListed runs one of the nested transactions, and adds its write to d.
func (e *evaluator) deleteListed(txn *kv.TxnRequest, d *keyDeletes) (*kv.TxnResponse, error) {
	if holds, err := e.compareAll(txn.Compares); !holds {
		return &kv.TxnResponse{}, err
	}
	deleted := &kv.DeleteResponse{}
	response := &kv.TxnResponse{Succeeded: true, Results: []kv.Result{{Delete: deleted}}}
	v, live, err := e.live(txn.Success[0].Delete.Start, false)
	if !live || err != nil {
		return response, err
	}
	w, err := e.tombstone(&v, false, deleted)
	d.writes = append(d.writes, w)
	return response, err
}
