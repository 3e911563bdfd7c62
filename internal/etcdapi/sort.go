package etcdapi

import (
	"bytes"
	"cmp"
	"slices"
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/kv"
)

// filtered applies the revision filters of r to kvs, in place.
func filtered(kvs []kv.KeyValue, r *pb.RangeRequest) []kv.KeyValue {
	if !hasFilters(r) {
		return kvs
	}
	return slices.DeleteFunc(kvs, func(pair kv.KeyValue) bool {
		return !within(pair.ModRevision, r.MinModRevision, r.MaxModRevision) ||
			!within(pair.CreateRevision, r.MinCreateRevision, r.MaxCreateRevision)
	})
}

// within reports whether a revision lies between two bounds; 0 is no bound.
func within(rev kv.Revision, low, high int64) bool {
	return (low == 0 || int64(rev) >= low) && (high == 0 || int64(rev) <= high)
}

// sortBy sorts kvs, which are in the order of keys, as r says. Equal elements come in
// the order in which package sort leaves them, as in etcd.
func sortBy(r *pb.RangeRequest, kvs []kv.KeyValue) {
	s := sorter{kvs, order(r.SortTarget)}
	switch {
	case r.SortOrder == pb.RangeRequest_DESCEND:
		sort.Sort(sort.Reverse(s))
	case r.SortTarget != pb.RangeRequest_KEY:
		sort.Sort(s)
	}
}

// sorter compares pairs where they are. Copies would each be allocated.
type sorter struct {
	kvs     []kv.KeyValue
	compare func(a, b *kv.KeyValue) int
}

func (s sorter) Len() int           { return len(s.kvs) }
func (s sorter) Less(i, j int) bool { return s.compare(&s.kvs[i], &s.kvs[j]) < 0 }
func (s sorter) Swap(i, j int)      { s.kvs[i], s.kvs[j] = s.kvs[j], s.kvs[i] }

// order returns the comparison for a sort target.
func order(target pb.RangeRequest_SortTarget) func(a, b *kv.KeyValue) int {
	switch target {
	case pb.RangeRequest_VERSION:
		return func(a, b *kv.KeyValue) int { return cmp.Compare(a.Version, b.Version) }
	case pb.RangeRequest_CREATE:
		return func(a, b *kv.KeyValue) int {
			return cmp.Compare(a.CreateRevision, b.CreateRevision)
		}
	case pb.RangeRequest_MOD:
		return func(a, b *kv.KeyValue) int { return cmp.Compare(a.ModRevision, b.ModRevision) }
	case pb.RangeRequest_VALUE:
		return func(a, b *kv.KeyValue) int { return bytes.Compare(a.Value, b.Value) }
	}
	return func(a, b *kv.KeyValue) int { return bytes.Compare(a.Key, b.Key) }
}
