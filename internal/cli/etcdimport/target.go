package etcdimport

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/versions"
)

// target is the store to import into. One goroutine uses it at a time, except for
// write, which may run in parallel while the mark does not change.
type target struct {
	store   kv.Store
	keys    kv.Range
	limits  kv.Limits
	markKey []byte
	*part
	*retrier

	// mark is the stored checkpoint, and markRevision its mod revision, which fences all
	// writes. by identifies this import.
	mark         mark
	markRevision kv.Revision
	by           uint64
	// reached is a revision that the target is known to have.
	reached kv.Revision
	// lease is the lease with which the mark is written; only create sets one.
	lease kv.LeaseID
	// ignoresMark makes load find none.
	ignoresMark bool
}

func newTarget(o *Options, of *part, p *retrier) *target {
	name := of.prefix
	if of.implied { // an import that names the tenant must not take this mark for its own
		name = o.Prefix
	}
	return &target{
		store: o.To, keys: kv.PrefixRange(of.prefix), limits: o.Limits, part: of, retrier: p,
		markKey: slices.Concat(of.home, MarkKey(name)), by: rand.Uint64(),
	}
}

// load reads the mark; found is false if there is none.
func (t *target) load(ctx context.Context) (found bool, err error) {
	var resp kv.RangeResponse
	err = t.Once(ctx, func(ctx context.Context) (err error) {
		resp, err = t.store.Range(ctx, kv.RangeRequest{Range: kv.PointRange(t.markKey)})
		return err
	})
	if err != nil || len(resp.KVs) == 0 || t.ignoresMark {
		t.markRevision, t.mark = 0, mark{}
		return false, err
	}
	t.markRevision = resp.KVs[0].ModRevision
	t.mark, err = decodeMark(resp.KVs[0].Value)
	return true, err
}

// isEmpty reports whether the target has none of the keys to import.
func (t *target) isEmpty(ctx context.Context) (bool, error) {
	for _, err := range t.scan(ctx, nil) {
		return false, err
	}
	return true, nil
}

// scan reads the keys above after, in order, each page at its current revision.
func (t *target) scan(ctx context.Context, after []byte) iter.Seq2[kv.KeyValue, error] {
	req := kv.RangeRequest{Range: t.keys, BytesMax: pageBytesGoal}
	return t.scanAfter(ctx, after, versions.Cursor{Read: t.read, Request: req})
}

func (t *target) read(ctx context.Context, req kv.RangeRequest) (resp kv.RangeResponse, err error) {
	err = t.retry(ctx, "read the target", func(ctx context.Context) (err error) {
		resp, err = t.store.Range(ctx, req)
		return err
	})
	return resp, err
}

// markIsOurs returns the condition that the mark is the one written last.
func (t *target) markIsOurs() []kv.Compare {
	return []kv.Compare{{Key: t.markKey, Target: kv.CompareMod, Number: int64(t.markRevision)}}
}

// write writes changes atomically, without a new mark: other writes with the same mark
// may follow, and repeating them changes nothing.
func (t *target) write(ctx context.Context, ops []kv.Op) error {
	req := kv.TxnRequest{Compares: t.markIsOurs(), Success: ops}
	resp, err := t.txn(ctx, req)
	if err == nil && !resp.Succeeded {
		err = ErrOvertaken
	}
	return err
}

// commit writes changes and the mark next in one transaction. If they are too many for
// one, it writes the mark after them.
func (t *target) commit(ctx context.Context, ops []kv.Op, next mark) error {
	next.By, next.Seq = t.by, t.mark.Seq+1
	req := t.marking(ops, next)
	if len(ops) > 0 && t.limits.CheckTxn(&req) != nil {
		if err := t.write(ctx, ops); err != nil {
			return err
		}
		req = t.marking(nil, next)
	}
	resp, err := t.txn(ctx, req)
	switch {
	case err != nil:
		return err
	case resp.Succeeded:
		t.mark, t.markRevision = next, resp.Revision
		return nil
	}
	return t.resolveCommit(next, resp.Results[0].Range.KVs)
}

// lastRevokeTimeout is how long a failed or interrupted create tries to revoke its lease.
const lastRevokeTimeout = 2 * time.Second

// create writes the first mark, if none exists. That condition holds again after the
// import, when a delayed request could still arrive. So the request is also fenced by a
// lease, which create revokes.
func (t *target) create(ctx context.Context, first mark) error {
	var lease kv.Lease
	req := kv.LeaseGrantRequest{TTL: int64((t.For + 2*t.Timeout + time.Minute) / time.Second)}
	req.TTL = min(req.TTL, kv.LeaseTTLMax)
	err := t.retry(ctx, "write to the target", func(ctx context.Context) (err error) {
		lease, err = t.store.LeaseGrant(ctx, req)
		return err
	})
	if err != nil {
		return err
	}
	t.lease = lease.ID
	err = t.commit(ctx, nil, first)
	t.lease = 0
	if err == nil {
		err = t.commit(ctx, nil, first) // now the mark outlasts the lease
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastRevokeTimeout)
		defer cancel()
		_, _ = t.store.LeaseRevoke(ctx, lease.ID) // or else it expires
		return err
	}
	err = t.retry(ctx, "write to the target", func(ctx context.Context) error {
		_, err := t.store.LeaseRevoke(ctx, lease.ID)
		return err
	})
	if errors.Is(err, kv.ErrLeaseNotFound) {
		return nil
	}
	return err
}

func (t *target) marking(ops []kv.Op, next mark) kv.TxnRequest {
	put := kv.Op{Put: &kv.PutRequest{Key: t.markKey, Value: next.encode(), Lease: t.lease}}
	readMark := kv.Op{Range: &kv.RangeRequest{Range: kv.PointRange(t.markKey)}}
	return kv.TxnRequest{
		Compares: t.markIsOurs(),
		Success:  append(slices.Clone(ops), put),
		Failure:  []kv.Op{readMark},
	}
}

// resolveCommit finds out why the mark has changed: an earlier attempt of the same
// commit, whose answer was lost, has written it, or another import has.
func (t *target) resolveCommit(next mark, found []kv.KeyValue) error {
	if len(found) == 0 {
		return ErrOvertaken
	}
	there, err := decodeMark(found[0].Value)
	switch {
	case err != nil:
		return err
	case there.By != next.By || there.Seq != next.Seq:
		return ErrOvertaken
	}
	t.mark, t.markRevision = next, found[0].ModRevision
	return nil
}

// finish deletes the mark, so that there is nothing to resume.
func (t *target) finish(ctx context.Context) error {
	resp, err := t.txn(ctx, kv.TxnRequest{
		Compares: t.markIsOurs(),
		Success:  []kv.Op{{Delete: &kv.DeleteRequest{Range: kv.PointRange(t.markKey)}}},
		Failure:  []kv.Op{{Range: &kv.RangeRequest{Range: kv.PointRange(t.markKey)}}},
	})
	if err == nil && !resp.Succeeded && len(resp.Results[0].Range.KVs) > 0 {
		err = ErrOvertaken
	}
	return err
}

// txn runs an idempotent transaction, with retries.
func (t *target) txn(ctx context.Context, req kv.TxnRequest) (resp kv.TxnResponse, err error) {
	err = t.retry(ctx, "write to the target", func(ctx context.Context) error {
		resp, err = t.store.Txn(ctx, req)
		return err
	})
	if errors.Is(err, kv.ErrTooLarge) || errors.Is(err, kv.ErrTooManyOps) {
		err = fmt.Errorf("%w; the target's --max-request-bytes and --max-txn-ops must not be "+
			"below those given here", err)
	}
	return resp, err
}
