package etcdapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/kv"
)

// selectionBytesMax bounds the keys that a selection keeps: it reserves no memory.
const selectionBytesMax = 2 * pageBytesMax

// A selection with a limit up to fewKeys reads the pages after the first without values, and then
// the values of the keys that it has chosen. Such a page has up to barePageKeys keys.
const (
	fewKeys      = 8
	barePageKeys = 20_000
)

var errManySelected = errors.New("etcdapi: too many keys are selected")

// selects reports whether filters, or an order with a limit, choose from all keys of a range.
func selects(r *pb.RangeRequest) bool {
	return !r.CountOnly && sortingOf(r) == sortedBeforeLimit && (hasFilters(r) || r.Limit > 0)
}

// selectionOf returns the keys that the response to r needs: those within its limit, and one
// more, which tells that there are more.
func selectionOf(r *pb.RangeRequest) kv.Selection {
	s := kv.Selection{
		MinCreate: kv.Revision(r.MinCreateRevision), MaxCreate: kv.Revision(r.MaxCreateRevision),
		MinMod: kv.Revision(r.MinModRevision), MaxMod: kv.Revision(r.MaxModRevision),
		SortBy: kv.SortTarget(r.SortTarget), Descending: r.SortOrder == pb.RangeRequest_DESCEND,
	}
	if r.Limit > 0 {
		s.Best = limitOf(r) + 1
	}
	return s
}

// readSelection is readAll for a request that selects. From each page it keeps only the keys
// that may be in the response, in the order of keys, so the range may be larger than the memory.
func (a *API) readSelection(
	ctx context.Context, r *pb.RangeRequest, req *kv.RangeRequest,
) (kv.RangeResponse, error) {
	resp, err := atOneRevision(req, func(req kv.RangeRequest) (kv.RangeResponse, error) {
		resp, held, err := a.limiters.ledger.Range(ctx, &req, func() (kv.RangeResponse, error) {
			return a.selectFromPages(ctx, r, req)
		})
		held.ReleaseAfter(ctx)
		return resp, err
	})
	if errors.Is(err, errManySelected) {
		return a.readAll(ctx, req)
	}
	return resp, err
}

func (a *API) selectFromPages(
	ctx context.Context, r *pb.RangeRequest, req kv.RangeRequest,
) (kv.RangeResponse, error) {
	page, err := a.store.Range(ctx, req)
	if err != nil || !page.More {
		return page, err
	}
	if ctx = kv.WithContinuation(ctx); req.Revision == 0 {
		req.Revision = page.Revision
	}
	if req.KeysOnly || r.SortTarget == pb.RangeRequest_VALUE || r.Limit <= 0 || r.Limit > fewKeys {
		return a.selectFrom(ctx, r, req, page)
	}
	bare, last := req, page.KVs[len(page.KVs)-1].Key
	bare.KeysOnly, bare.Limit = true, barePageKeys
	resp, err := a.selectFrom(ctx, r, bare, page)
	for i := 0; i < len(resp.KVs) && err == nil; i++ {
		if pair := &resp.KVs[i]; bytes.Compare(pair.Key, last) > 0 {
			pair.Value, err = a.valueOf(ctx, req, pair.Key)
		}
	}
	if err == nil && keyValuesSize(resp.KVs) > selectionBytesMax {
		err = errManySelected
	}
	return resp, err
}

// valueOf reads the value of a key that req has found.
func (a *API) valueOf(ctx context.Context, req kv.RangeRequest, key []byte) ([]byte, error) {
	req.Range = kv.PointRange(key)
	resp, err := a.store.Range(ctx, req)
	switch {
	case err != nil:
		return nil, err
	case len(resp.KVs) == 0:
		return nil, fmt.Errorf("%w: %q at %v was there and is gone",
			kv.ErrCorrupt, key, req.Revision)
	}
	return resp.KVs[0].Value, nil
}

// selectFrom selects from the first page of req, and from those that follow it.
func (a *API) selectFrom(
	ctx context.Context, r *pb.RangeRequest, req kv.RangeRequest, page kv.RangeResponse,
) (resp kv.RangeResponse, err error) {
	resp.Revision = page.Revision
	selector := kv.Selector{Selection: selectionOf(r)}
	for err == nil {
		resp.Count += int64(len(page.KVs))
		if page.More {
			advance(&req, page.KVs[len(page.KVs)-1].Key)
		}
		resp.KVs = selector.Prune(append(resp.KVs, cloned(selector.Prune(page.KVs))...))
		switch {
		case req.CountOnly:
			resp.Count += page.Count
			return resp, nil
		case !page.More:
			return resp, nil
		case keyValuesSize(resp.KVs) > selectionBytesMax:
			return resp, errManySelected
		}
		req.CountOnly = isInKeyOrder(r) && r.Limit > 0 && len(resp.KVs) > limitOf(r)
		page, err = a.store.Range(ctx, req)
	}
	return resp, err
}

func isInKeyOrder(r *pb.RangeRequest) bool {
	return r.SortTarget == pb.RangeRequest_KEY && r.SortOrder != pb.RangeRequest_DESCEND
}

// cloned gives each pair its own bytes, which would otherwise keep its page in memory.
func cloned(kvs []kv.KeyValue) []kv.KeyValue {
	for i := range kvs {
		kvs[i].Key, kvs[i].Value = bytes.Clone(kvs[i].Key), bytes.Clone(kvs[i].Value)
	}
	return kvs
}
