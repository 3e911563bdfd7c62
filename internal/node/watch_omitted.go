package node

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
)

// omittedPageBytes bounds a page of omitted values. The hub has reserved that much, and one value.
const omittedPageBytes = 64 << 10

// omittedReader reads the previous values that the hub has omitted from a response.
type omittedReader struct {
	ctx   context.Context
	store *store
	// end is the end of a range that has all their keys.
	end []byte
	// page has versions at a revision, of which some were used. The next may have twice as many:
	// a range is deleted in the order of its keys, but other events may be scattered.
	page []kv.KeyValue
	at   kv.Revision
	used int
}

// newOmittedReader returns a reader that counts for the stream's caller, and ends with the stream.
func (s *watchStream) newOmittedReader(events []kv.Event) *omittedReader {
	last := slices.MaxFunc(events, func(a, b kv.Event) int {
		return bytes.Compare(a.KV.Key, b.KV.Key)
	})
	return &omittedReader{
		ctx:   kv.WithContinuation(admission.WithAccount(s.open, s.account)),
		store: s.store, end: kv.PointRange(last.KV.Key).End,
	}
}

// complete is kv.WatchResponse.Complete.
func (r *omittedReader) complete(e *kv.Event) (*kv.Event, error) {
	if e.Omitted == 0 {
		return e, nil
	}
	key, at := e.KV.Key, e.KV.ModRevision-1
	i, found := slices.BinarySearchFunc(r.page, key, func(v kv.KeyValue, key []byte) int {
		return bytes.Compare(v.Key, key)
	})
	if !found || at != r.at {
		resp, err := r.store.Range(r.ctx, kv.RangeRequest{
			Range: kv.Range{Start: key, End: r.end}, Revision: at,
			Limit: max(2*r.used, 1), BytesMax: omittedPageBytes,
		})
		if err != nil {
			return nil, err
		}
		r.page, r.at, r.used, i = resp.KVs, at, 0, 0
	}
	if len(r.page) == 0 || !bytes.Equal(r.page[i].Key, key) ||
		len(r.page[i].Value) != int(e.Omitted) {
		return nil, fmt.Errorf("%w: %.100q has no value of %d bytes at revision %d",
			kv.ErrCorrupt, key, e.Omitted, int64(at))
	}
	r.used++
	return &kv.Event{KV: e.KV, Prev: &r.page[i], Deleted: e.Deleted}, nil
}
