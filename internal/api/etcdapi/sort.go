package etcdapi

import (
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/kv"
)

// sortBy sorts kvs, which are in the order of keys, as r says. Equal elements come in
// the order in which package sort leaves them, as in etcd.
func sortBy(r *pb.RangeRequest, kvs []kv.KeyValue) {
	s := sorter{kvs, kv.SortTarget(r.SortTarget)}
	switch {
	case r.SortOrder == pb.RangeRequest_DESCEND:
		sort.Sort(sort.Reverse(s))
	case r.SortTarget != pb.RangeRequest_KEY:
		sort.Sort(s)
	}
}

// sorter compares pairs where they are. Copies would each be allocated.
type sorter struct {
	kvs []kv.KeyValue
	by  kv.SortTarget
}

func (s sorter) Len() int           { return len(s.kvs) }
func (s sorter) Less(i, j int) bool { return s.by.Compare(&s.kvs[i], &s.kvs[j]) < 0 }
func (s sorter) Swap(i, j int)      { s.kvs[i], s.kvs[j] = s.kvs[j], s.kvs[i] }
