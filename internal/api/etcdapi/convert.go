package etcdapi

import (
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/miruvor/miruvor/internal/kv"
)

// keyRange converts etcd's key and range end. An empty end means the key alone, and
// "\x00" means all keys >= key. It may append to key in place.
func keyRange(key, end []byte) kv.Range {
	switch {
	case len(end) == 0:
		n := len(key)
		next := append(key, 0)
		return kv.Range{Start: next[:n:n], End: next}
	case len(end) == 1 && end[0] == 0:
		return kv.Range{Start: key}
	}
	return kv.Range{Start: key, End: end}
}

// keyValue converts a version of a key, which may be nil. The result aliases key and
// value.
func keyValue(from *kv.KeyValue) *mvccpb.KeyValue {
	if from == nil {
		return nil
	}
	return &mvccpb.KeyValue{
		Key: from.Key, Value: from.Value,
		CreateRevision: int64(from.CreateRevision), ModRevision: int64(from.ModRevision),
		Version: from.Version, Lease: int64(from.Lease),
	}
}
