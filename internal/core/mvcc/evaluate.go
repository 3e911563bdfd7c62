package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"sync"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/kv"
)

// Evaluation is the result of a transaction: its response and its effect.
//
// The writes share bytes with the request, the overlay and each other. The response
// shares none.
type Evaluation struct {
	// Response has no revisions before SetRevision is called.
	Response kv.TxnResponse
	// Writes have each key once, in the order of their first changes.
	Writes []Write
	// Spent is what it took of View.BytesMax.
	Spent int
	// own stands for the transaction's revision in the headers of the response.
	own kv.Revision
	// unnumbered is set while the writes or the response may have provisional
	// revisions.
	unnumbered bool
}

// Evaluate runs a validated transaction in v, or its next part: see Progress. Its writes get the
// revision own of the last part, usually a provisional one, which must be greater than all in the
// overlay. In a view at a revision the transaction must be read-only. It returns the errors of
// View.Range, kv.ErrKeyNotFound, kv.ErrDuplicateKey, kv.ErrInvalid, ErrPending, ErrManyKeys and
// *InactiveLease.
func Evaluate(v View, req *kv.TxnRequest, own kv.Revision) (Evaluation, error) {
	if v.At != 0 && !ReadOnly(req) {
		return Evaluation{}, kv.Invalid("a transaction that writes has no revision to read at")
	}
	if !req.DeletesRange() {
		v.ClearedMax = 0
	}
	var e *evaluator
	resumed := v.Progress != nil && v.Progress.txn != nil
	if resumed {
		e, v.Progress.txn = v.Progress.txn, nil
	} else {
		e = newEvaluator(req, own, v.BytesMax)
	}
	err := e.advance(v)
	if errors.Is(err, ErrUnfinished) {
		v.Progress.txn = e
		return Evaluation{}, err
	}
	defer e.release()
	if err == nil && resumed {
		err = e.revalidate(own)
	}
	if err != nil {
		return Evaluation{}, err
	}
	return Evaluation{
		Response: e.response, Writes: e.effect.writes, Spent: e.budget.spent,
		own: e.effect.rev, unnumbered: e.unnumbered,
	}, nil
}

// evaluator runs one transaction in two phases, as etcd does. First plan runs the compares, nested
// ones too, on the state before any write, and lists the operations of the chosen branches. Then
// run executes that list. Both can stop after any key, and resume from the fields below.
type evaluator struct {
	layers
	view View
	// stack has the transactions that plan has entered, the innermost last.
	stack []frame
	// steps are the operations to execute. The first executed of them are done.
	steps    []step
	executed int

	response   kv.TxnResponse
	effect     ownWrites
	unnumbered bool
	last       lookupCache
	buffers    scratch
	// kept is the size of the values that IgnoreValue has kept. They count against the request's
	// own bound if it has one.
	kept        int
	hasOwnBound bool
}

// frame is the position of plan in one transaction.
type frame struct {
	req  *kv.TxnRequest
	resp *kv.TxnResponse
	// compared and listed count the compares and the operations that are behind.
	compared, listed int
	// pending is set if a compare was unknown, and chosen once the branch is known.
	pending, chosen bool
}

// step is an operation with the place for its result, or else the end of a transaction.
type step struct {
	op     *kv.Op
	result *kv.Result
	ends   *kv.TxnResponse
}

var evaluators = sync.Pool{New: func() any { return new(evaluator) }}

func newEvaluator(req *kv.TxnRequest, own kv.Revision, bytesMax int) *evaluator {
	e := evaluators.Get().(*evaluator)
	e.effect.rev, e.buffers.budget = own, budget{most: LowerBound(bytesMax, req.BytesMax)}
	e.hasOwnBound = req.BytesMax > 0
	e.stack = append(e.stack, frame{req: req, resp: &e.response})
	return e
}

// release returns e to the pool, unless its buffers are large.
func (e *evaluator) release() {
	if cap(e.buffers.key) > scratchBytesMax || len(e.steps) > cost.SliceSeeks {
		return
	}
	clear(e.stack[:cap(e.stack)])
	clear(e.steps)
	*e = evaluator{
		stack: e.stack[:0], steps: e.steps[:0], buffers: e.buffers,
		effect: ownWrites{order: e.effect.order[:0]},
	}
	evaluators.Put(e)
}

// advance runs one part. The view's caches may have been replaced since the last one.
func (e *evaluator) advance(v View) error {
	v.Progress.noteFloor(v.Compacted)
	e.view, e.last = v, lookupCache{}
	e.layers = layers{
		own: &e.effect, overlay: v.Overlay, reader: v.Reader, derived: v.Derived,
		at: newest, last: &e.last, scratch: &e.buffers, budget: &e.buffers.budget,
		cleared: v.Cleared, counts: v.Derived.index(),
	}
	if v.At != 0 {
		e.at = v.At
	}
	if err := e.plan(); err != nil {
		return err
	}
	return e.run()
}

func (e *evaluator) plan() error {
	for len(e.stack) > 0 {
		f := &e.stack[len(e.stack)-1]
		if !f.chosen {
			succeeded, err := e.chooseBranch(f)
			if err != nil {
				return err
			}
			f.chosen, f.resp.Succeeded = true, succeeded
			if n := len(branch(f.req, succeeded)); n > 0 {
				f.resp.Results = make([]kv.Result, n)
			}
		}
		if f.listed == len(f.resp.Results) {
			e.steps, e.stack = append(e.steps, step{ends: f.resp}), e.stack[:len(e.stack)-1]
			continue
		}
		op, result := &branch(f.req, f.resp.Succeeded)[f.listed], &f.resp.Results[f.listed]
		f.listed++
		if op.Txn == nil {
			e.steps = append(e.steps, step{op: op, result: result})
			continue
		}
		result.Txn = &kv.TxnResponse{}
		e.stack = append(e.stack, frame{req: op.Txn, resp: result.Txn})
	}
	return nil
}

func (e *evaluator) run() error {
	for ; e.executed < len(e.steps); e.executed++ {
		s, written := e.steps[e.executed], len(e.effect.writes)
		if s.ends != nil {
			s.ends.Revision = e.revision()
			continue
		}
		if e.view.Progress.exhausted() {
			return ErrUnfinished
		}
		if err := e.execute(s.op, s.result); err != nil {
			return err
		}
		e.view.Progress.endStep(max(1, len(e.effect.writes)-written))
	}
	return nil
}

// revalidate handles what can change between parts although the keys don't: the compaction floor
// may have risen, a lease may have begun to end, and other writes have taken the revisions below
// own.
func (e *evaluator) revalidate(own kv.Revision) error {
	for _, s := range e.steps {
		if s.op == nil || s.op.Range == nil {
			continue
		}
		if err := CheckFloor(s.op.Range.Revision, e.view.Compacted); err != nil {
			return err
		}
	}
	// No write to the keys is in flight, so any provisional revision is this transaction's.
	r := resolver{number: func(uint64) (kv.Revision, bool) { return own, true }}
	r.results(e.response.Results)
	for i := range e.effect.writes {
		w := &e.effect.writes[i]
		r.revision(&w.Create)
		if err := e.checkLease(w.Key, w.Lease); err != nil {
			return err
		}
	}
	return nil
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
	if e.view.Answers != nil {
		w.Prepared = e.view.Answers.Prepared(req)
	}
	if exists {
		w.Create, w.Version, w.PrevLease = prev.Create, prev.Count+1, prev.Lease
	}
	if req.IgnoreValue {
		if err := e.keep(len(prev.Value)); err != nil {
			return err
		}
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

// keep counts a value that the request writes without having sent it. The first may have any size.
func (e *evaluator) keep(size int) error {
	if e.kept += size; e.view.KeptMax > 0 && e.kept > max(e.view.KeptMax, size) {
		return fmt.Errorf("%w: the values that it keeps take over %d bytes; make it in parts",
			kv.ErrTooLarge, e.view.KeptMax)
	}
	if e.hasOwnBound {
		return e.budget.spend(size)
	}
	return nil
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
	w, most := e.view.Progress.currentWalk(), e.view.ClearedMax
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

// checkLease checks that a key can be attached to a lease.
func (e *evaluator) checkLease(key []byte, id kv.LeaseID) error {
	if id == 0 || e.view.Leases == nil || e.view.Leases.Active(key, id) {
		return nil
	}
	return &InactiveLease{Key: key, ID: id}
}
