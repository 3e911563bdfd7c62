package etcdapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
)

// writeThenRead serves a transaction that may write, and whose results are too large for the store.
// The store runs it without its reads. These follow, at the revision before its writes. It writes
// nothing unless a response can hold the results as they would be now.
func (a *API) writeThenRead(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	if err := a.limits.CheckTxn(&req); err != nil {
		return kv.TxnResponse{}, err
	}
	if err := a.reserveResults(admission.ForList(ctx), &req); err != nil {
		return kv.TxnResponse{}, err
	}
	resp, err := a.store.Txn(ctx, *mapOps(&req, withoutRead))
	if err != nil {
		return resp, err
	}
	reader := lateReader{api: a, before: resp.Revision}
	if resp.Wrote() {
		reader.before--
	}
	for _, r := range lateReads(&req, &resp) {
		found, err := reader.read(kv.WithContinuation(ctx), &r)
		if err != nil {
			return resp, errors.Join(kv.ErrUncertain, err)
		}
		r.setResult(found)
	}
	return resp, nil
}

// reserveResults measures the results of the branches that would run now, and reserves the memory.
func (a *API) reserveResults(ctx context.Context, req *kv.TxnRequest) error {
	t := rangeTxn{api: a, hold: true}
	likely, err := t.plan(ctx, mapOps(req, noOp))
	if err == nil {
		for _, r := range lateReads(req, &likely) {
			for i := 0; i < len(r.unwritten) && err == nil; i++ {
				r.req.Range = r.unwritten[i]
				_, err = t.addRead(ctx, r.req)
			}
		}
	}
	if err == nil {
		_, err = t.reserve(ctx)
	}
	switch {
	case errors.Is(err, kv.ErrCompacted) && !t.readsPast:
		return kv.ErrTimeout
	case errors.Is(err, kv.ErrCompacted), errors.Is(err, kv.ErrFutureRevision):
		return nil // the store decides whether that read runs, and which error comes first
	}
	return err
}

// mapOps returns a copy of req with other ranges, puts and deletes.
func mapOps(req *kv.TxnRequest, replace func(kv.Op) kv.Op) *kv.TxnRequest {
	out := *req
	out.Success, out.Failure = slices.Clone(req.Success), slices.Clone(req.Failure)
	for _, ops := range [...][]kv.Op{out.Success, out.Failure} {
		for i, op := range ops {
			if op.Txn != nil {
				ops[i].Txn = mapOps(op.Txn, replace)
			} else {
				ops[i] = replace(op)
			}
		}
	}
	return &out
}

func noOp(kv.Op) kv.Op { return kv.Op{Txn: new(kv.TxnRequest)} }

// withoutRead returns an operation that writes the same, fails alike, and returns no keys.
func withoutRead(op kv.Op) kv.Op {
	switch {
	case op.Put != nil:
		put := *op.Put
		put.PrevKV = false
		return kv.Op{Put: &put}
	case op.Delete != nil:
		return kv.Op{Delete: &kv.DeleteRequest{Range: op.Delete.Range}}
	case op.Range.Revision != 0:
		return kv.Op{Range: &kv.RangeRequest{
			Range: op.Range.Range, Revision: op.Range.Revision, CountOnly: true,
		}}
	}
	return noOp(op)
}

// ownPut is a put of the transaction. afterDelete means that it has deleted the key before.
type ownPut struct {
	*kv.PutRequest
	afterDelete bool
}

// lateRead is a range of a transaction, or the previous versions for a put or a delete.
type lateRead struct {
	op     *kv.Op
	result *kv.Result
	req    kv.RangeRequest
	// unwritten are the parts of the range that no earlier operation has written. puts have the
	// keys in the other parts.
	unwritten []kv.Range
	puts      []ownPut
}

// lateReads returns the reads of the branches that resp has chosen.
func lateReads(req *kv.TxnRequest, resp *kv.TxnResponse) (reads []lateRead) {
	var writes []*kv.Op
	for op, result := range req.Executed(resp) {
		if op.Txn != nil {
			continue
		}
		r, earlier := lateRead{op: op, result: result}, writes
		if op.Range != nil {
			r.req = *op.Range
		} else {
			r.req.Range, writes = writtenBy(op), append(writes, op)
		}
		if op.Put != nil && !op.Put.PrevKV || op.Delete != nil && !op.Delete.PrevKV {
			continue
		}
		r.unwritten = []kv.Range{r.req.Range}
		for _, w := range earlier {
			r.follow(w)
		}
		reads = append(reads, r)
	}
	return reads
}

func writtenBy(op *kv.Op) kv.Range {
	if op.Put != nil {
		return kv.PointRange(op.Put.Key)
	}
	return op.Delete.Range
}

// follow takes account of the next write that ran before the read.
func (r *lateRead) follow(write *kv.Op) {
	keys := writtenBy(write)
	if r.req.Revision != 0 || keys.Intersect(r.req.Range).Empty() {
		return
	}
	r.puts = slices.DeleteFunc(r.puts, func(put ownPut) bool { return keys.Contains(put.Key) })
	if write.Put != nil {
		r.puts = append(r.puts, ownPut{write.Put, !slices.ContainsFunc(r.unwritten, keys.Overlaps)})
	}
	var left []kv.Range
	for _, part := range r.unwritten {
		if len(keys.Start) > 0 {
			left = append(left, part.Intersect(kv.Range{End: keys.Start}))
		}
		if keys.End != nil {
			left = append(left, part.Intersect(kv.Range{Start: keys.End}))
		}
	}
	r.unwritten = slices.DeleteFunc(left, func(part kv.Range) bool {
		return part.Empty() || string(part.End) == "\x00" // there is no empty key
	})
}

func (r *lateRead) setResult(found kv.RangeResponse) {
	switch {
	case r.op.Range != nil:
		*r.result = kv.Result{Range: &found}
	case r.op.Delete != nil:
		r.result.Delete.Prev = found.KVs
	case len(found.KVs) > 0:
		r.result.Put.Prev = &found.KVs[0]
	}
}

// lateReader reads for a transaction that has run on the state at the revision before.
type lateReader struct {
	api    *API
	before kv.Revision
	// size is that of the results so far. They may differ from those that were measured.
	size responseSize
}

func (l *lateReader) read(ctx context.Context, r *lateRead) (all kv.RangeResponse, _ error) {
	for _, keys := range r.unwritten {
		part, err := l.stored(ctx, r.req, keys)
		if err != nil {
			return all, err
		}
		all.KVs, all.More = append(all.KVs, part.KVs...), all.More || part.More
		all.Count += part.Count
	}
	if r.req.CountOnly || r.req.WantCount {
		all.Count += int64(len(r.puts))
	}
	for i := 0; i < len(r.puts) && !r.req.CountOnly; i++ {
		pair, err := l.put(ctx, r.puts[i])
		if err != nil {
			return all, err
		}
		all.KVs = append(all.KVs, pair)
	}
	slices.SortFunc(all.KVs, func(a, b kv.KeyValue) int { return bytes.Compare(a.Key, b.Key) })
	if r.req.Reverse {
		slices.Reverse(all.KVs)
	}
	if n := r.req.Fit(all.KVs); n < len(all.KVs) {
		all.KVs, all.More = all.KVs[:n], true
	}
	return all, nil
}

// stored reads some keys of req as they were before the transaction.
func (l *lateReader) stored(
	ctx context.Context, req kv.RangeRequest, keys kv.Range,
) (kv.RangeResponse, error) {
	req.Range, req.Revision, req.Hold = keys, cmp.Or(req.Revision, l.before), true
	req.BytesMax, req.Select, req.Serializable = pageBytesMax, nil, false
	resp, err := l.api.store.Range(ctx, req)
	if err == nil {
		_, err = l.api.readRest(ctx, req, &resp)
	}
	if l.size.add(resp.KVs); !l.api.limiters.long.fits(l.size) {
		return resp, l.api.tooLong(l.size)
	}
	return resp, err
}

// put returns the version that a put has made. The store lacks it if a later operation deleted it.
func (l *lateReader) put(ctx context.Context, put ownPut) (kv.KeyValue, error) {
	pair := kv.KeyValue{CreateRevision: l.before + 1}
	if !put.afterDelete {
		read := kv.RangeRequest{KeysOnly: !put.IgnoreValue}
		old, err := l.stored(ctx, read, kv.PointRange(put.Key))
		if err != nil {
			return pair, err
		}
		if len(old.KVs) > 0 {
			pair = old.KVs[0]
		}
	}
	pair.Key, pair.ModRevision, pair.Version = put.Key, l.before+1, pair.Version+1
	if !put.IgnoreValue {
		pair.Value = put.Value
	}
	if !put.IgnoreLease {
		pair.Lease = put.Lease
	}
	return pair, nil
}
