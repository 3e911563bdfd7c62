package etcdapi

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

const (
	// pageBytesMax is the size of one page of a range.
	pageBytesMax = 4 << 20
	// snapshotTries limits the attempts at a paged read of the latest revision. An
	// attempt with RangeRequest.Hold fails only if a shard's leader or range changes
	// meanwhile.
	snapshotTries = 5
	// responseBytesMax is the largest message that gRPC and protobuf can send.
	responseBytesMax = math.MaxInt32
)

// readAll reads the whole range of req in pages, all at one revision. It fails if a
// response can't hold the range. The count, if requested, covers the whole range. It
// returns errors of the store, or a gRPC status.
func (a *API) readAll(ctx context.Context, req *kv.RangeRequest) (kv.RangeResponse, error) {
	return atOneRevision(req, func(req kv.RangeRequest) (kv.RangeResponse, error) {
		return a.readPages(ctx, req)
	})
}

// atOneRevision calls read, which reads req in pages. If the revision of the first page
// is compacted before the last page is read, it restarts with Hold set, which costs more.
func atOneRevision(
	req *kv.RangeRequest, read func(kv.RangeRequest) (kv.RangeResponse, error),
) (kv.RangeResponse, error) {
	req.BytesMax = pageBytesMax
	for range snapshotTries {
		resp, err := read(*req)
		if req.Revision != 0 || !errors.Is(err, kv.ErrCompacted) {
			return resp, err
		}
		req.Hold = true
	}
	return kv.RangeResponse{}, kv.ErrTimeout // clients retry it
}

func (a *API) readPages(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	resp, err := a.store.Range(ctx, req)
	if err != nil || !hasMorePages(&req, &resp) {
		return resp, err
	}
	all, err := a.estimate(ctx, &req, &resp)
	if err == nil && !a.limiters.long.fits(all) {
		err = a.tooLong(all)
	}
	if err != nil {
		return resp, err
	}
	if !a.limiters.long.tryReserve(ctx, all) {
		resp = kv.RangeResponse{} // others need the memory
		if err = a.limiters.long.reserve(ctx, all); err == nil {
			resp, err = a.store.Range(kv.WithContinuation(ctx), req)
		}
		if err != nil || !hasMorePages(&req, &resp) {
			return resp, err
		}
	}
	resp.KVs = slices.Grow(resp.KVs, int(max(all.keys-int64(len(resp.KVs)), 0)))
	resp, err = a.readRest(kv.WithContinuation(ctx), req, resp)
	if err == nil && a.limiters.long.bytesMax > 0 {
		// Don't charge the reserved memory to the port as well, or one slow client would
		// block all reads. Do charge the excess: later pages may have much larger values
		// than the first.
		unreserved := max(keyValuesSize(resp.KVs)-int(all.bytes), 0)
		grpcserver.LimitCharge(ctx, pageBytesMax+unreserved)
	}
	return resp, err
}

// hasMorePages reports whether the requested range continues after a page.
func hasMorePages(req *kv.RangeRequest, page *kv.RangeResponse) bool {
	return page.More && (req.Limit == 0 || len(page.KVs) < req.Limit)
}

// estimate extrapolates a range's size from its first page and its key count.
func (a *API) estimate(
	ctx context.Context, req *kv.RangeRequest, first *kv.RangeResponse,
) (responseSize, error) {
	if a.limiters.long.bytesMax == 0 {
		return responseSize{}, nil
	}
	keys := first.Count
	if !req.WantCount {
		counted, err := a.store.Range(kv.WithContinuation(ctx), kv.RangeRequest{
			Range: req.Range, Revision: cmp.Or(req.Revision, first.Revision), CountOnly: true,
			Hold: req.Hold,
		})
		if err != nil {
			return responseSize{}, err
		}
		keys = counted.Count
	}
	if req.Limit > 0 {
		keys = min(keys, int64(req.Limit))
	}
	bytes := int64(keyValuesSize(first.KVs)) * keys / int64(len(first.KVs))
	return responseSize{keys: keys, bytes: bytes}, nil
}

// readRest reads the pages that follow the first one.
func (a *API) readRest(
	ctx context.Context, req kv.RangeRequest, resp kv.RangeResponse,
) (kv.RangeResponse, error) {
	req.WantCount = false
	if req.Revision == 0 {
		req.Revision = resp.Revision
	}
	limit, size := req.Limit, responseSize{bytes: int64(keyValuesSize(resp.KVs))}
	for resp.More && (limit == 0 || len(resp.KVs) < limit) {
		if limit > 0 {
			req.Limit = limit - len(resp.KVs)
		}
		advance(&req, resp.KVs[len(resp.KVs)-1].Key)
		page, err := a.store.Range(ctx, req)
		if err != nil {
			return resp, err
		}
		resp.KVs, resp.More = append(resp.KVs, page.KVs...), page.More
		size.keys, size.bytes = int64(len(resp.KVs)), size.bytes+int64(keyValuesSize(page.KVs))
		if !a.limiters.long.fits(size) {
			return resp, a.tooLong(size)
		}
	}
	return resp, nil
}

// tooLong returns the error for a range that exceeds the message or memory limit.
func (a *API) tooLong(size responseSize) error {
	return status.Errorf(codes.ResourceExhausted,
		"grpc: trying to send message larger than max (%d bytes are more than a message, or "+
			"the memory of this node, can hold); ask in parts, with a limit, or by RangeStream",
		size.bytes)
}

// advance makes req continue after the last key of a page.
func advance(req *kv.RangeRequest, last []byte) {
	if req.Reverse {
		req.End = last
		return
	}
	req.Start = append(last[:len(last):len(last)], 0)
}
