package etcdapi

import (
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/kv"
)

// sorting says how the store's response must still be sorted and limited.
type sorting uint8

const (
	// asStored: the store has applied order and limit.
	asStored sorting = iota
	// sortedAfterLimit: the request has a sort target, but no order. etcd reads one key
	// more than the limit, in the order of keys, sorts these by the target, and then
	// applies the limit.
	sortedAfterLimit
	// sortedBeforeLimit: filters and order are applied to all keys, then the limit.
	sortedBeforeLimit
)

func sortingOf(r *pb.RangeRequest) sorting {
	switch {
	case hasFilters(r):
		return sortedBeforeLimit
	case r.SortTarget == pb.RangeRequest_KEY:
		return asStored
	case r.SortOrder == pb.RangeRequest_NONE:
		return sortedAfterLimit
	}
	return sortedBeforeLimit
}

func hasFilters(r *pb.RangeRequest) bool {
	return r.MinModRevision != 0 || r.MaxModRevision != 0 ||
		r.MinCreateRevision != 0 || r.MaxCreateRevision != 0
}

// rangeRequest returns the request to the store for r. As in etcd, a negative limit is
// no limit, and a negative revision is the latest.
func rangeRequest(r *pb.RangeRequest) kv.RangeRequest {
	req := kv.RangeRequest{
		Range:        keyRange(r.Key, r.RangeEnd),
		Revision:     kv.Revision(max(r.Revision, 0)),
		Serializable: r.Serializable,
		KeysOnly:     r.KeysOnly && r.SortTarget != pb.RangeRequest_VALUE,
		CountOnly:    r.CountOnly,
	}
	if r.CountOnly {
		return req
	}
	limit := limitOf(r)
	switch sortingOf(r) {
	case asStored:
		req.Limit = limit
		req.Reverse = r.SortOrder == pb.RangeRequest_DESCEND
	case sortedAfterLimit:
		if limit > 0 {
			req.Limit = limit + 1
		}
	}
	req.WantCount = req.Limit > 0 && len(r.RangeEnd) > 0
	return req
}

// limitOf returns the limit of r, 0 for none.
func limitOf(r *pb.RangeRequest) int {
	return int(min(max(r.Limit, 0), math.MaxInt-1))
}

// applyRangeOptions applies the options of r that rangeRequest could not pass to the
// store.
func applyRangeOptions(r *pb.RangeRequest, read *kv.RangeResponse) {
	if r.CountOnly {
		return
	}
	if read.Count == 0 {
		read.Count = int64(len(read.KVs))
	}
	if sortingOf(r) != asStored {
		filter := kv.Selector{Selection: selectionOf(r)}
		filter.Best = 0 // etcd's order of equal keys depends on all that pass
		read.KVs = filter.Prune(read.KVs)
		sortBy(r, read.KVs)
		limit := limitOf(r)
		read.More = limit > 0 && len(read.KVs) > limit
		if read.More {
			read.KVs = read.KVs[:limit]
		}
	}
	if r.KeysOnly {
		dropValues(read.KVs, r.SortTarget)
	}
}

// dropValues removes the values from a response with keys only. Like etcd, it also
// removes the leases, except if the request sorts by value.
func dropValues(kvs []kv.KeyValue, target pb.RangeRequest_SortTarget) {
	for i := range kvs {
		kvs[i].Value = nil
		if target != pb.RangeRequest_VALUE {
			kvs[i].Lease = 0
		}
	}
}
