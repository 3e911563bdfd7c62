package mvcc

import (
	"bytes"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Leases reports to which leases keys can be attached.
type Leases interface {
	Active(key []byte, id kv.LeaseID) bool
}

// InactiveLease is the error of a put with a lease that is not active.
type InactiveLease struct {
	Key []byte
	ID  kv.LeaseID
}

func (e *InactiveLease) Error() string {
	return fmt.Sprintf("mvcc: %q is put on lease %d, which is not active", e.Key, e.ID)
}

// LeaseKeys returns the keys in a range that are attached to a lease, ascending. The
// index may also have keys that the shard has given up. It stops after at least one key
// once they are keysMax, or exceed bytesMax in total; whole reports that it did not. The
// caller owns the keys.
func LeaseKeys(
	r engine.Reader, shard kv.ShardID, within kv.Range, lease kv.LeaseID, keysMax, bytesMax int,
) (keys [][]byte, whole bool, err error) {
	span := keyspace.LeaseIndexSpan(shard, lease)
	it, err := r.NewIter(span.Start, span.End)
	if err != nil {
		return nil, false, err
	}
	defer func() { _ = it.Close() }()
	size := 0
	first := keyspace.LeaseIndexKey(nil, shard, lease, within.Start)
	for on := it.SeekGE(first); on; on = it.Next() {
		if len(keys) > 0 && (len(keys) >= keysMax || size >= bytesMax) {
			return keys, false, nil
		}
		_, _, key, err := keyspace.ParseLeaseIndexKey(it.Key())
		if err != nil {
			return nil, false, err
		}
		if !within.Contains(key) {
			continue
		}
		keys = append(keys, bytes.Clone(key))
		size += len(key)
	}
	return keys, true, it.Error()
}

// FirstLease returns the first lease in [from, end) with a key in a range, or else end. The end 0
// is no bound.
func FirstLease(
	r engine.Reader, shard kv.ShardID, within kv.Range, from, end kv.LeaseID,
) (kv.LeaseID, error) {
	span := keyspace.LeaseIndexSpans(shard)
	it, err := r.NewIter(span.Start, span.End)
	if err != nil {
		return 0, err
	}
	defer func() { _ = it.Close() }()
	for on := it.SeekGE(keyspace.LeaseIndexSpan(shard, from).Start); on; on = it.Next() {
		_, lease, key, err := keyspace.ParseLeaseIndexKey(it.Key())
		switch {
		case err != nil:
			return 0, err
		case end != 0 && lease.CompareStored(end) >= 0:
			return end, nil
		case within.Contains(key):
			return lease, nil
		}
	}
	return end, it.Error()
}
