package inspect

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

var errWrittenMeanwhile = errors.New("a key was written after it was listed")

// undoBatch sets the actions of keys, and carries them out in one transaction. If a key prevents
// that, it bisects.
func (u *undoJob) undoBatch(ctx context.Context, keys []undoKey) error {
	err := u.try(ctx, keys)
	isLarge, lacksLease := errors.Is(err, kv.ErrTooLarge), errors.Is(err, kv.ErrLeaseNotFound)
	switch {
	case !isLarge && !lacksLease && !errors.Is(err, errWrittenMeanwhile):
		return err
	case len(keys) > 1:
		if err := u.undoBatch(ctx, keys[:len(keys)/2]); err != nil {
			return err
		}
		return u.undoBatch(ctx, keys[len(keys)/2:])
	case isLarge:
		keys[0].action = kvjson.UndoTooLarge
	case lacksLease:
		keys[0].action = kvjson.UndoLeaseEnded
	default:
		keys[0].Newest = 0
		return u.try(ctx, keys)
	}
	return nil
}

func (u *undoJob) try(ctx context.Context, keys []undoKey) error {
	txn, err := u.plan(ctx, keys)
	if err != nil || len(txn.Success) == 0 {
		return err
	}
	if err := u.Limits.CheckTxn(&txn); err != nil || u.req.DryRun {
		return err
	}
	resp, err := retry(ctx, u.Store.Txn, txn) // its compares make it idempotent
	if err != nil {
		return err
	}
	if !resp.Succeeded {
		return errWrittenMeanwhile
	}
	u.written.Raise(resp.Revision)
	return nil
}

// plan sets the actions of keys, and returns their transaction.
func (u *undoJob) plan(ctx context.Context, keys []undoKey) (txn kv.TxnRequest, _ error) {
	before, err := u.read(ctx, keys, u.req.Revision-1)
	if err != nil {
		return txn, err
	}
	later := slices.DeleteFunc(slices.Clone(keys), func(k undoKey) bool {
		return !k.isWrittenLater()
	})
	current, err := u.read(ctx, later, 0)
	if err != nil {
		return txn, err
	}
	ended, err := u.endedLeases(ctx, before)
	for i := range keys {
		k := &keys[i]
		old := before[string(k.Key)]
		if old != nil && ended[old.Lease] && u.req.DropLeases {
			old.Lease = 0
		}
		if k.action = k.decide(old, current[string(k.Key)], ended); !k.action.Writes() {
			continue
		}
		op := kv.Op{Delete: &kv.DeleteRequest{Range: kv.PointRange(k.Key)}}
		if old != nil {
			op = kv.Op{Put: &kv.PutRequest{Key: k.Key, Value: old.Value, Lease: old.Lease}}
		}
		txn.Success = append(txn.Success, op)
		txn.Compares = append(txn.Compares, kv.Compare{
			Key: k.Key, Target: kv.CompareMod, Number: int64(k.Revision), Tombstone: k.Deleted,
		})
	}
	return txn, err
}

// decide returns a key's action, given its state before the revision and, if it was written later,
// its current one. A missing key is nil.
func (k *undoKey) decide(old, current *kv.KeyValue, ended map[kv.LeaseID]bool) kvjson.UndoAction {
	isSame := old == current ||
		old != nil && current != nil && bytes.Equal(old.Value, current.Value)
	switch {
	case k.isWrittenLater() && isSame:
		return kvjson.UndoAlready
	case k.isWrittenLater():
		return kvjson.UndoWrittenLater
	case old == nil:
		return kvjson.UndoDelete
	case ended[old.Lease]:
		return kvjson.UndoLeaseEnded
	case k.Deleted:
		return kvjson.UndoCreate
	}
	return kvjson.UndoReplace
}

// read returns those of the keys that exist at a revision, 0 for the current one.
func (u *undoJob) read(
	ctx context.Context, keys []undoKey, at kv.Revision,
) (map[string]*kv.KeyValue, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	ops := make([]kv.Op, len(keys))
	for i := range keys {
		ops[i].Range = &kv.RangeRequest{Range: kv.PointRange(keys[i].Key), Revision: at}
	}
	resp, err := retry(ctx, u.Store.Txn, kv.TxnRequest{Success: ops})
	found := make(map[string]*kv.KeyValue, len(keys))
	for _, result := range resp.Results {
		for _, pair := range result.Range.KVs {
			found[string(pair.Key)] = &pair
		}
	}
	return found, err
}

// endedLeases tells for each lease of some keys whether it has ended.
func (u *undoJob) endedLeases(
	ctx context.Context, pairs map[string]*kv.KeyValue,
) (map[kv.LeaseID]bool, error) {
	ended := map[kv.LeaseID]bool{0: false}
	ask := func(ctx context.Context, id kv.LeaseID) (kv.Lease, error) {
		return u.Store.LeaseTimeToLive(ctx, id, false)
	}
	for _, pair := range pairs {
		if _, known := ended[pair.Lease]; known {
			continue
		}
		_, err := retry(ctx, ask, pair.Lease)
		if err != nil && !errors.Is(err, kv.ErrLeaseNotFound) {
			return nil, err
		}
		ended[pair.Lease] = err != nil
	}
	return ended, nil
}
