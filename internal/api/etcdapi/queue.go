package etcdapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
)

// Locks and elections are queues. Each client has an entry, a key below the name of the
// queue. The entry that was created first holds the lock, or is the leader:
//
//	name/694d8a0d3c1e1f0a  created at 7   holds the lock, or leads
//	name/694d8a0d3c1e1f12  created at 9   waits for the one created at 7
//	name/694d8a0d3c1e1f3c  created at 12  waits for the one created at 9
//
// The key ends in the id of the lease that it is attached to, in hexadecimal. So a
// lease has one entry in a queue, which is deleted when the lease ends. clientv3's
// package concurrency uses the same keys, so its locks and elections work together with
// these.

// queuePrefix returns the prefix of the keys of a queue.
func queuePrefix(name []byte) []byte { return append(bytes.Clone(name), '/') }

// queueEntry is a client's entry in a queue.
type queueEntry struct {
	key   []byte
	lease kv.LeaseID
	// created is its create revision.
	created kv.Revision
	// alone is true if enqueue found no other entry.
	alone bool
}

// queueLeaseSeconds is the time to live of a new lease, for clients that send none.
const queueLeaseSeconds = 60

// leaseOrNew returns the lease that a client has sent, or grants a new one for 0. The new
// lease is never renewed.
func (a *API) leaseOrNew(ctx context.Context, given int64) (kv.LeaseID, error) {
	if given != 0 {
		return kv.LeaseID(given), nil
	}
	lease, err := untilAdmitted(ctx, a, a.store.LeaseGrant,
		kv.LeaseGrantRequest{TTL: queueLeaseSeconds})
	return lease.ID, err
}

// enqueue adds an entry with a value to a queue. If the lease has an entry already, it
// returns that one and does not change it.
func (a *API) enqueue(
	ctx context.Context, prefix []byte, lease kv.LeaseID, value []byte,
) (p queueEntry, found *kv.KeyValue, at kv.Revision, err error) {
	p = queueEntry{key: fmt.Appendf(bytes.Clone(prefix), "%x", int64(lease)), lease: lease}
	count := kv.Op{Range: &kv.RangeRequest{Range: kv.PrefixRange(prefix), CountOnly: true}}
	resp, err := untilAdmitted(ctx, a, a.store.Txn, kv.TxnRequest{
		Compares: []kv.Compare{{Key: p.key, Target: kv.CompareCreate, Relation: kv.Equal}},
		Success:  []kv.Op{{Put: &kv.PutRequest{Key: p.key, Value: value, Lease: lease}}, count},
		Failure:  []kv.Op{{Range: &kv.RangeRequest{Range: kv.PointRange(p.key)}}, count},
	})
	switch {
	case err != nil:
		return p, nil, 0, err
	case resp.Succeeded:
		p.created = resp.Revision
	default:
		found = &resp.Results[0].Range.KVs[0]
		p.created = found.CreateRevision
	}
	p.alone = resp.Results[1].Range.Count == 1
	return p, found, resp.Revision, nil
}

// ifQueued runs op if the entry is still in the queue. The response says whether it
// was.
func (a *API) ifQueued(ctx context.Context, p queueEntry, op kv.Op) (kv.TxnResponse, error) {
	return untilAdmitted(ctx, a, a.store.Txn, kv.TxnRequest{
		Compares: []kv.Compare{{
			Key: p.key, Target: kv.CompareCreate, Relation: kv.Equal, Number: int64(p.created),
		}},
		Success: []kv.Op{op},
	})
}

// dequeue removes an entry, even if ctx has ended.
func (a *API) dequeue(ctx context.Context, p queueEntry) (kv.TxnResponse, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.requestTimeout)
	defer cancel()
	return a.ifQueued(ctx, p, kv.Op{Delete: &kv.DeleteRequest{Range: kv.PointRange(p.key)}})
}

// waitTurn waits until p is the first entry of its queue. waited is also true if p was
// already gone at the first read.
func (a *API) waitTurn(ctx context.Context, prefix []byte, p queueEntry) (waited bool, err error) {
	if p.alone {
		return false, nil
	}
	for refusals := 0; ; {
		before, queued, at, err := a.queueBefore(ctx, prefix, p)
		if err != nil || len(before) == 0 {
			return waited || err == nil && !queued, err
		}
		waited = true
		// Watch only p's predecessor, to avoid a thundering herd.
		last := slices.MaxFunc(before, func(a, b kv.KeyValue) int {
			return cmp.Compare(a.CreateRevision, b.CreateRevision)
		})
		if err = a.waitDelete(ctx, last.Key, at); admission.IsOverload(err) {
			err = backOff(ctx, refusals)
			refusals++
		}
		if err != nil {
			return waited, err
		}
	}
}

// queueBefore returns the entries that were created before p, whether p is still there,
// and the revision of the read.
func (a *API) queueBefore(
	ctx context.Context, prefix []byte, p queueEntry,
) (first []kv.KeyValue, queued bool, at kv.Revision, err error) {
	resp, err := untilAdmitted(ctx, a, a.readAll,
		&kv.RangeRequest{Range: kv.PrefixRange(prefix), KeysOnly: true})
	for _, other := range resp.KVs {
		if other.CreateRevision < p.created {
			first = append(first, other)
		}
		queued = queued || other.CreateRevision == p.created && bytes.Equal(other.Key, p.key)
	}
	return first, queued, resp.Revision, err
}

// waitDelete waits until a key that existed at a revision is deleted. It also returns
// if the revision is compacted: the caller has to read the queue again.
func (a *API) waitDelete(ctx context.Context, key []byte, at kv.Revision) error {
	return a.watchUntil(ctx, kv.WatchRequest{
		Range: kv.PointRange(key), From: at + 1, NoPut: true,
	}, func(resp kv.WatchResponse) (done bool, err error) { return len(resp.Events) > 0, nil })
}

// watchUntil passes the responses of a watch to handle until that returns done. It also
// returns if the start revision was compacted, or the keys pass to a tenant.
func (a *API) watchUntil(
	ctx context.Context, req kv.WatchRequest,
	handle func(kv.WatchResponse) (done bool, err error),
) (err error) {
	defer func() {
		if errors.Is(err, kv.ErrRerouted) {
			err = nil
		}
	}()
	stream, err := a.store.Watch(ctx)
	if err != nil {
		return err
	}
	defer stream.Close()
	if _, err := stream.Add(req); err != nil {
		return err
	}
	for {
		resp, err := stream.Next(ctx)
		if err != nil {
			return waitError(ctx, err)
		}
		if resp.Compacted != 0 {
			return nil
		}
		if len(resp.Events) == 0 {
			continue
		}
		if done, err := handle(resp); done || err != nil {
			return err
		}
	}
}

// untilAdmitted makes a request of a lock or an election, and repeats it while it is refused for
// load. No client repeats such a call, and one that did would lose its place in the queue.
func untilAdmitted[Request, Response any](
	ctx context.Context, a *API, do func(context.Context, Request) (Response, error), req Request,
) (Response, error) {
	for refusals := 0; ; refusals++ {
		try, cancel := context.WithTimeout(ctx, a.requestTimeout)
		resp, err := do(try, req)
		cancel()
		if !admission.IsOverload(err) {
			return resp, err
		}
		if err := backOff(ctx, refusals); err != nil {
			return resp, err
		}
	}
}

// The pause after a refusal is random. Its limit doubles from backOffMin, to about a second.
const (
	backOffMin          = 20 * time.Millisecond
	backOffDoublingsMax = 6
)

// backOff pauses after some refusals, or returns why ctx has ended.
func backOff(ctx context.Context, refusals int) error {
	select {
	case <-time.After(rand.N(backOffMin << min(refusals, backOffDoublingsMax))):
		return nil
	case <-ctx.Done():
		return waitError(ctx, nil)
	}
}

// recipeError converts an error as etcd does for locks and elections: with the text of
// the error, but the code Unknown. A refusal for load keeps the code that clients retry.
func recipeError(err error) error {
	err = toEtcdError(err)
	if errors.Is(err, errTooMany) {
		return err
	}
	st := status.Convert(err)
	switch st.Code() {
	case codes.Canceled, codes.DeadlineExceeded:
		return st.Err()
	}
	return status.Error(codes.Unknown, st.Message())
}

// waitError returns why waiting ended: the error of ctx if that has ended, otherwise
// err.
func waitError(ctx context.Context, err error) error {
	if ctx.Err() == nil {
		return err
	}
	if cause := context.Cause(ctx); errors.Is(cause, kv.ErrStopped) {
		return cause
	}
	return ctx.Err()
}
