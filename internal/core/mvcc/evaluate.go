package mvcc

import (
	"bytes"
	"fmt"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
)

// Evaluation is the result of a transaction: its response and its effect.
//
// The writes share bytes with the request, the overlay and each other. The response
// shares none.
type Evaluation struct {
	// Response has no revisions before SetRevision is called.
	Response kv.TxnResponse
	// Writes are in the order of the operations, each key once.
	Writes []Write
	// Spent is what it took of View.BytesMax.
	Spent int
	// own is the revision with which Writes were evaluated.
	own kv.Revision
	// unnumbered is set while the writes or the response may have provisional
	// revisions.
	unnumbered bool
}

// Evaluate runs a validated transaction in v. Its writes get the revision own, usually
// a provisional one, which must be greater than all in the overlay. In a view at a
// revision the transaction must be read-only. It returns the errors of View.Range,
// kv.ErrKeyNotFound, kv.ErrDuplicateKey, kv.ErrInvalid, ErrPending and *InactiveLease.
func Evaluate(v View, req *kv.TxnRequest, own kv.Revision) (Evaluation, error) {
	if v.At != 0 && !ReadOnly(req) {
		return Evaluation{}, kv.Invalid("a transaction that writes has no revision to read at")
	}
	if !req.DeletesRange() {
		v.ClearedMax = 0
	}
	v.Progress.renumber(own)
	e := getEvaluator(v, own)
	defer e.release()
	if v.Progress.takesKeyList(req) {
		return e.deleteKeyList(req)
	}
	if err := e.decide(req); err != nil {
		return Evaluation{}, err
	}
	response, err := e.run(req)
	if err != nil {
		return Evaluation{}, err
	}
	return Evaluation{
		Response: response, Writes: e.effect.writes, Spent: e.budget.spent,
		own: own, unnumbered: e.unnumbered,
	}, nil
}

// evaluator runs one transaction.
type evaluator struct {
	layers
	view   View
	effect ownWrites
	last   lookupCache
	// path has the result of the compares of each transaction that runs, nested ones
	// included, in order; step is the number that have run.
	path       []bool
	step       int
	unnumbered bool
	buffers    scratch
}

var evaluators = sync.Pool{New: func() any { return new(evaluator) }}

func getEvaluator(v View, own kv.Revision) *evaluator {
	e := evaluators.Get().(*evaluator)
	e.view = v
	e.effect.rev = own
	e.layers = layers{
		own: &e.effect, overlay: v.Overlay, reader: v.Reader, derived: v.Derived,
		at: newest, last: &e.last, scratch: &e.buffers, budget: &e.buffers.budget,
		cleared: v.Cleared, counts: v.Counts,
	}
	e.buffers.budget = budget{most: v.BytesMax}
	if v.At != 0 {
		e.at = v.At
	}
	return e
}

func (e *evaluator) release() {
	if cap(e.buffers.key) > scratchBytesMax {
		return
	}
	order := e.effect.order[:0]
	*e = evaluator{path: e.path[:0], buffers: e.buffers}
	e.effect.order = order
	evaluators.Put(e)
}

// run executes the branch that decide chose.
func (e *evaluator) run(req *kv.TxnRequest) (kv.TxnResponse, error) {
	response := kv.TxnResponse{Succeeded: e.path[e.step]}
	e.step++
	ops := branch(req, response.Succeeded)
	if len(ops) > 0 {
		response.Results = make([]kv.Result, len(ops))
	}
	for i := range ops {
		if err := e.execute(&ops[i], &response.Results[i]); err != nil {
			return kv.TxnResponse{}, err
		}
	}
	response.Revision = e.revision()
	return response, nil
}

func branch(req *kv.TxnRequest, succeeded bool) []kv.Op {
	if succeeded {
		return req.Success
	}
	return req.Failure
}

func (e *evaluator) execute(op *kv.Op, result *kv.Result) error {
	switch {
	case op.Range != nil:
		return e.read(op.Range, result)
	case op.Put != nil:
		return e.put(op.Put, result)
	case op.Delete != nil:
		return e.delete(op.Delete, result)
	case op.Txn != nil:
		response, err := e.run(op.Txn)
		result.Txn = &response
		return err
	}
	return kv.Invalid("an operation is empty")
}

func (e *evaluator) read(req *kv.RangeRequest, result *kv.Result) error {
	response, err := e.readRange(req)
	for i := range response.KVs {
		e.note(response.KVs[i].ModRevision)
	}
	response.Revision = e.revision()
	result.Range = &response
	return err
}

func (e *evaluator) readRange(req *kv.RangeRequest) (kv.RangeResponse, error) {
	if e.view.Answers == nil {
		return e.view.readRange(req, nil, e.layers)
	}
	if err := CheckFloor(req.Revision, e.view.Compacted); err != nil {
		return kv.RangeResponse{}, err
	}
	resp, ok, err := e.view.Answers.Range(req)
	if !ok {
		return e.view.readRange(req, nil, e.layers)
	}
	if err == nil && req.Select != nil {
		return e.selectAnswered(req, resp)
	}
	for i := 0; i < len(resp.KVs) && err == nil && req.Revision == 0; i++ {
		err = e.budget.spend(len(resp.KVs[i].Key) + len(resp.KVs[i].Value))
	}
	return resp, err
}

func (e *evaluator) put(req *kv.PutRequest, result *kv.Result) error {
	if err := e.checkLease(req.Key, req.Lease); err != nil {
		return err
	}
	prev, exists, err := e.live(req.Key, req.PrevKV || req.IgnoreValue)
	if err != nil {
		return err
	}
	if !exists && (req.IgnoreValue || req.IgnoreLease) {
		return fmt.Errorf("%w: %q is to keep its value or lease", kv.ErrKeyNotFound, req.Key)
	}
	w := Write{
		Key: req.Key, Value: req.Value, Lease: req.Lease,
		Create: e.effect.rev, Version: 1,
	}
	if exists {
		w.Create, w.Version, w.PrevLease = prev.Create, prev.Count+1, prev.Lease
	}
	if req.IgnoreValue {
		w.Value = prev.Value
	}
	if req.IgnoreLease {
		w.Lease = prev.Lease
		if err := e.checkLease(req.Key, w.Lease); err != nil {
			return err
		}
	}
	result.Put = &kv.PutResponse{Version: w.Version}
	if req.PrevKV && exists {
		if err := e.budget.spend(len(req.Key) + len(prev.Value)); err != nil {
			return err
		}
		old := e.previous(&prev)
		result.Put.Prev = &old
	}
	return e.write(w)
}

func (e *evaluator) delete(req *kv.DeleteRequest, result *kv.Result) error {
	result.Delete = &kv.DeleteResponse{}
	if req.IsPoint() {
		v, live, err := e.live(req.Start, req.PrevKV)
		if err != nil || !live {
			return err
		}
		w, err := e.tombstone(&v, req.PrevKV, result.Delete)
		if err != nil {
			return err
		}
		return e.write(w)
	}
	// Read all keys before the first write: a scan can't continue over changing writes.
	found, err := e.findDeleted(req)
	if err != nil {
		return err
	}
	*result.Delete = found.deleted
	for _, w := range found.writes {
		if err := e.write(w); err != nil {
			return err
		}
	}
	return nil
}

// findDeleted walks a range to delete.
func (e *evaluator) findDeleted(req *kv.DeleteRequest) (*walk, error) {
	w, most := e.view.Progress.nextWalk(), e.view.ClearedMax
	if w.isNew() {
		w.begin(kv.RangeRequest{Range: req.Range, KeysOnly: !req.PrevKV}, &e.layers)
	}
	w.page.visit = func(v version) (more bool, err error) {
		if most > 0 && len(w.writes) == most {
			return false, ErrManyKeys
		}
		v.key = bytes.Clone(v.key)
		write, err := e.tombstone(&v, req.PrevKV, &w.deleted)
		w.writes = append(w.writes, write)
		return true, err
	}
	err := w.advance(e.layers, e.view.Progress)
	if most > 0 && w.page.walked > deletedShare*most {
		return nil, ErrManyKeys
	}
	return w, err
}

// tombstone returns the write that deletes v, and counts it in the result.
func (e *evaluator) tombstone(
	v *version, prevKV bool, response *kv.DeleteResponse,
) (w Write, err error) {
	size := len(v.key)
	if prevKV {
		size += len(v.key) + len(v.Value)
	}
	if err := e.budget.spend(size); err != nil {
		return w, err
	}
	response.Deleted++
	if prevKV {
		response.Prev = append(response.Prev, e.previous(v))
	}
	return Write{Key: v.key, PrevLease: v.Lease, Tombstone: true}, nil
}

// revision is a placeholder in the response until SetRevision: the transaction's own
// revision if it has written already, else 0.
func (e *evaluator) revision() kv.Revision {
	if len(e.effect.writes) == 0 {
		return 0
	}
	return e.effect.rev
}

// previous returns the replaced version for the response.
func (e *evaluator) previous(v *version) kv.KeyValue {
	e.note(v.mod)
	return v.keyValue()
}

func (e *evaluator) write(w Write) error {
	e.note(w.Create)
	return e.effect.add(w)
}

// note records whether a version has a provisional revision. Its ModRevision suffices,
// since Create is never greater.
func (e *evaluator) note(rev kv.Revision) {
	e.unnumbered = e.unnumbered || IsProvisional(rev)
}
