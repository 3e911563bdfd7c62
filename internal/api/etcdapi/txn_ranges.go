package etcdapi

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// leaderWaitMax is how long a transaction of serializable reads waits for a linearizable answer.
const leaderWaitMax = 500 * time.Millisecond

// runTxn runs a transaction. The store's transactions need leaders, and have a bounded size. In
// etcd they have any size, and serializable ones need no leader. So ranges then serve the reads.
func (a *API) runTxn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	soon, serializable := ctx, isSerializable(&req)
	if serializable {
		if a.maint.Standing().Leader == 0 {
			return a.txnByRanges(ctx, req)
		}
		var cancel context.CancelFunc
		soon, cancel = context.WithTimeout(ctx, a.timers.Beyond(leaderWaitMax))
		defer cancel()
	}
	resp, held, err := a.storeTxn(soon, req)
	held.ReleaseAfter(ctx)
	if err != nil && (serializable || errors.Is(err, kv.ErrTooLarge) && mvcc.ReadOnly(&req)) {
		return a.txnByRanges(ctx, req)
	}
	if errors.Is(err, kv.ErrTooLarge) {
		return a.writeThenRead(ctx, req)
	}
	return resp, err
}

// storeTxn passes a transaction to the store, once there is memory for its answer.
func (a *API) storeTxn(
	ctx context.Context, req kv.TxnRequest,
) (kv.TxnResponse, *admission.Hold, error) {
	return a.limiters.ledger.Txn(ctx, a.limits, &req, func() (kv.TxnResponse, error) {
		return a.store.Txn(ctx, req)
	})
}

// isSerializable reports whether req has operations, and all are serializable ranges.
func isSerializable(req *kv.TxnRequest) bool {
	needsLeader := func(op kv.Op) bool { return op.Range == nil || !op.Range.Serializable }
	return len(req.Success)+len(req.Failure) > 0 &&
		!slices.ContainsFunc(req.Success, needsLeader) &&
		!slices.ContainsFunc(req.Failure, needsLeader)
}

// txnByRanges serves a read-only transaction. It starts over if a compaction overtakes it.
func (a *API) txnByRanges(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	if err := a.limits.CheckTxn(&req); err != nil {
		return kv.TxnResponse{}, err
	}
	ctx = admission.ForList(ctx)
	for range snapshotTries {
		t := rangeTxn{api: a, serializable: isSerializable(&req), at: kv.RevisionMax}
		if err := t.chooseRevision(ctx, &req); err != nil {
			return kv.TxnResponse{}, err
		}
		resp, err := t.plan(ctx, &req)
		if err == nil {
			err = t.read(ctx)
		}
		if !errors.Is(err, kv.ErrCompacted) || t.readsPast {
			return resp, err
		}
	}
	return kv.TxnResponse{}, kv.ErrTimeout
}

// rangeTxn is one attempt to serve a read-only transaction by ranges at one revision.
type rangeTxn struct {
	api          *API
	serializable bool
	// hold lets each read survive a compaction.
	hold bool
	// at is the revision to read. With 0 each read takes the current one.
	at kv.Revision
	// reads are those of the chosen branches, and size is that of all their responses.
	reads []plannedRead
	size  responseSize
	// readsPast is set if one of them names a revision.
	readsPast bool
}

type plannedRead struct {
	req  kv.RangeRequest
	resp *kv.RangeResponse
}

// chooseRevision lowers t.at to a revision that the shards of all keys in req have. It also checks
// the permissions for both branches, as etcd does.
func (t *rangeTxn) chooseRevision(ctx context.Context, req *kv.TxnRequest) error {
	var spans []kv.Range
	for _, c := range req.Compares {
		spans = append(spans, c.Keys())
	}
	for _, op := range slices.Concat(req.Success, req.Failure) {
		if op.Range != nil {
			spans = append(spans, op.Range.Range)
		} else if err := t.chooseRevision(ctx, op.Txn); err != nil {
			return err
		}
	}
	for _, keys := range spans {
		resp, err := t.api.store.Range(ctx, kv.RangeRequest{
			Range: keys, Limit: 1, KeysOnly: true, Serializable: t.serializable,
		})
		if err != nil {
			return err
		}
		t.at = min(t.at, resp.Revision)
	}
	return nil
}

// plan decides the compares, and measures the reads of the chosen branches. It returns the
// response for read to fill.
func (t *rangeTxn) plan(ctx context.Context, req *kv.TxnRequest) (resp kv.TxnResponse, err error) {
	resp.Revision, resp.Succeeded = t.at, true
	for i := 0; i < len(req.Compares) && resp.Succeeded && err == nil; i++ {
		resp.Succeeded, err = t.holds(ctx, &req.Compares[i])
	}
	ops := req.Failure
	if resp.Succeeded {
		ops = req.Success
	}
	resp.Results = make([]kv.Result, len(ops))
	for i := 0; i < len(ops) && err == nil; i++ {
		if op, result := ops[i], &resp.Results[i]; op.Txn != nil {
			result.Txn = new(kv.TxnResponse)
			*result.Txn, err = t.plan(ctx, op.Txn)
		} else {
			result.Range, err = t.addRead(ctx, *op.Range)
		}
	}
	return resp, err
}

func (t *rangeTxn) holds(ctx context.Context, c *kv.Compare) (bool, error) {
	holds, first := true, true
	err := t.eachPage(ctx, t.paged(c.Read(c.Keys())), func(pairs []kv.KeyValue) bool {
		if first || len(pairs) > 0 {
			holds, first = mvcc.Holds(c, pairs), false
		}
		return holds
	})
	return holds, err
}

func (t *rangeTxn) addRead(ctx context.Context, req kv.RangeRequest) (*kv.RangeResponse, error) {
	if t.at != 0 && req.Revision > t.at {
		return nil, kv.ErrFutureRevision
	}
	read, long := plannedRead{t.paged(req), new(kv.RangeResponse)}, &t.api.limiters.long
	t.reads, t.readsPast = append(t.reads, read), t.readsPast || req.Revision != 0
	err := t.eachPage(ctx, read.req, func(pairs []kv.KeyValue) bool {
		t.size.add(pairs)
		return long.fits(t.size)
	})
	if !long.fits(t.size) {
		return nil, t.api.tooLong(t.size)
	}
	return read.resp, err
}

// paged returns the request for the first page of a read. The reply applies its selection.
func (t *rangeTxn) paged(req kv.RangeRequest) kv.RangeRequest {
	req.Revision, req.Serializable = cmp.Or(req.Revision, t.at), t.serializable
	req.BytesMax, req.Select, req.Hold = pageBytesMax, nil, t.hold
	return req
}

// eachPage visits the pages of a range until visit returns false.
func (t *rangeTxn) eachPage(
	ctx context.Context, req kv.RangeRequest, visit func([]kv.KeyValue) bool,
) error {
	first, held, err := t.api.readPage(ctx, req)
	if err != nil {
		return err
	}
	defer held.Release() // no later page is longer
	for page, err := range t.api.pages(ctx, req, first) {
		if err != nil || !visit(page.KVs) {
			return err
		}
	}
	return nil
}

// reserve reserves the memory for all reads at once, until ctx ends: transactions that held some
// and waited for more could deadlock. release frees it earlier.
func (t *rangeTxn) reserve(ctx context.Context) (release func(), _ error) {
	long := &t.api.limiters.long
	if !long.isBounded() {
		return func() {}, nil
	}
	reserved, err := long.reserve(ctx, t.size)
	if err != nil {
		return nil, err
	}
	grpcserver.LimitCharge(ctx, pageBytesMax)
	return reserved.Release, nil
}

// read fills the response, once there is memory for it.
func (t *rangeTxn) read(ctx context.Context) error {
	release, err := t.reserve(ctx)
	if err != nil {
		return err
	}
	if err = t.fill(ctx); err != nil {
		release()
	}
	return err
}

func (t *rangeTxn) fill(ctx context.Context) (err error) {
	for _, r := range t.reads {
		if *r.resp, err = t.api.store.Range(kv.WithContinuation(ctx), r.req); err != nil {
			return err
		}
		if _, err := t.api.readRest(ctx, r.req, r.resp); err != nil {
			return err
		}
	}
	return nil
}
