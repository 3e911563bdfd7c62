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
	isLarge := errors.Is(err, kv.ErrTooLarge) || errors.Is(err, kv.ErrTooManyOps)
	lacksLease := errors.Is(err, kv.ErrLeaseNotFound)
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
		keys[0].isOvertaken = true
		return u.try(ctx, keys)
	}
	return nil
}

func (u *undoJob) try(ctx context.Context, keys []undoKey) error {
	txn, err := u.plan(ctx, keys)
	if err != nil || len(txn.Success) == 0 {
		return err
	}
	if err := u.limits.CheckTxn(&txn); err != nil || u.pass == planning {
		return err
	}
	if u.pass == checking {
		return u.check(ctx, txn)
	}
	resp, err := retry(ctx, u.store.Txn, txn) // its compares make it idempotent
	if err != nil {
		return err
	}
	if !resp.Succeeded {
		return errWrittenMeanwhile
	}
	u.written.Raise(resp.Revision)
	u.undos.add(ctx, kvjson.UndoWrite{Revision: resp.Revision, Undoes: u.req.Revision})
	return nil
}

// check finds out whether a transaction would be refused. It needs the rights to both branches, so
// the writes go into the one that is not taken. A follower refuses compares of deleted keys.
func (u *undoJob) check(ctx context.Context, txn kv.TxnRequest) error {
	for _, op := range txn.Success {
		if op.Put != nil {
			op.Put.Value = nil
		}
	}
	_, err := retry(ctx, u.store.Txn, kv.TxnRequest{Failure: txn.Success})
	if err == nil {
		_, err = retry(ctx, u.store.Txn, kv.TxnRequest{Compares: txn.Compares})
	}
	return err
}

// states are those of a batch's keys. A key that is missing has none.
type states struct {
	before, current pairs
	ended           map[kv.LeaseID]bool
}

func (u *undoJob) statesOf(ctx context.Context, keys []undoKey) (s states, err error) {
	if s.before, err = u.source.before(ctx, keys); err != nil {
		return s, err
	}
	isMissing := func(k undoKey) bool { return k.isDeleted && !k.isOvertaken }
	s.current, err = read(ctx, u.store, slices.DeleteFunc(slices.Clone(keys), isMissing), 0)
	if err != nil {
		return s, err
	}
	s.ended, err = u.endedLeases(ctx, s.before)
	return s, err
}

// plan sets the actions of keys, and returns their transaction.
func (u *undoJob) plan(ctx context.Context, keys []undoKey) (txn kv.TxnRequest, _ error) {
	s, err := u.statesOf(ctx, keys)
	if err != nil {
		return txn, err
	}
	for i := range keys {
		k := &keys[i]
		old, current := s.before[string(k.key)], s.current[string(k.key)]
		if old != nil && s.ended[old.Lease] && u.req.DropLeases {
			old = &kv.KeyValue{Value: old.Value}
		}
		isLater := k.isOvertaken || k.newest > u.req.Last && !k.isTakenBack
		if k.action = decide(old, current, isLater, s.ended); !k.action.Writes() {
			continue
		}
		op := kv.Op{Delete: &kv.DeleteRequest{Range: kv.PointRange(k.key)}}
		if old != nil {
			op = kv.Op{Put: &kv.PutRequest{Key: k.key, Value: old.Value, Lease: old.Lease}}
		}
		txn.Success = append(txn.Success, op)
		unchanged := kv.Compare{
			Key: k.key, Target: kv.CompareMod, Number: int64(k.newest), Tombstone: current == nil,
		}
		if k.newest == 0 {
			unchanged.Relation, unchanged.Number = kv.Less, int64(u.req.Last+1)
		}
		txn.Compares = append(txn.Compares, unchanged)
	}
	return txn, nil
}

// decide returns a key's action, given its state before the span and now. A missing key is nil.
func decide(
	old, current *kv.KeyValue, isWrittenLater bool, ended map[kv.LeaseID]bool,
) kvjson.UndoAction {
	switch isSame := haveSameValue(old, current); {
	case isSame && (isWrittenLater || old == nil || old.Lease == current.Lease):
		return kvjson.UndoAlready
	case isWrittenLater:
		return kvjson.UndoWrittenLater
	case old == nil:
		return kvjson.UndoDelete
	case ended[old.Lease]:
		return kvjson.UndoLeaseEnded
	case current == nil:
		return kvjson.UndoCreate
	}
	return kvjson.UndoReplace
}

func haveSameValue(a, b *kv.KeyValue) bool {
	return a == b || a != nil && b != nil && bytes.Equal(a.Value, b.Value)
}

// read returns those of the keys that exist at a revision, 0 for the current one.
func read(ctx context.Context, store kv.Store, keys []undoKey, at kv.Revision) (pairs, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	ops := make([]kv.Op, len(keys))
	for i := range keys {
		ops[i].Range = &kv.RangeRequest{Range: kv.PointRange(keys[i].key), Revision: at}
	}
	resp, err := retry(ctx, store.Txn, kv.TxnRequest{Success: ops})
	found := make(pairs, len(keys))
	for _, result := range resp.Results {
		for _, pair := range result.Range.KVs {
			found[string(pair.Key)] = &pair
		}
	}
	return found, err
}

// endedLeases tells for each lease of some keys whether it has ended.
func (u *undoJob) endedLeases(ctx context.Context, of pairs) (map[kv.LeaseID]bool, error) {
	ended := map[kv.LeaseID]bool{0: false}
	ask := func(ctx context.Context, id kv.LeaseID) (kv.Lease, error) {
		return u.store.LeaseTimeToLive(ctx, id, false)
	}
	for _, pair := range of {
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
