package etcdapi

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/admission"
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

// readPage reads one page, once there is memory for it.
func (a *API) readPage(
	ctx context.Context, req kv.RangeRequest,
) (kv.RangeResponse, *admission.Hold, error) {
	return a.limiters.ledger.Range(ctx, &req, func() (kv.RangeResponse, error) {
		return a.store.Range(ctx, req)
	})
}

func (a *API) readPages(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	resp, page, err := a.readPage(ctx, req)
	if err != nil || !hasMorePages(&req, &resp) {
		page.ReleaseAfter(ctx)
		return resp, err
	}
	defer page.Release()
	long := &a.limiters.long
	size, err := a.estimate(ctx, &req, &resp)
	if err != nil {
		return resp, err
	}
	reserved := long.tryReserve(ctx, size)
	if reserved == nil {
		first := resp
		resp = kv.RangeResponse{} // others need the memory
		if size, err = a.verify(ctx, req, first, size); err != nil {
			return resp, err
		}
		page.Release()
		if reserved, err = long.reserve(ctx, size); err != nil {
			return resp, err
		}
		if resp, err = a.store.Range(kv.WithContinuation(ctx), req); err != nil {
			reserved.Release()
			return resp, err
		}
	}
	resp.KVs = slices.Grow(resp.KVs, int(max(size.keys-int64(len(resp.KVs)), 0)))
	read, err := a.readRest(ctx, req, &resp)
	if err != nil {
		reserved.Release() // the next attempt reserves its own
		return resp, err
	}
	reserved.Set(read.memory())
	reserved.ReleaseAfter(ctx) // again: it may have ended before
	if long.isBounded() {
		// Don't charge the reserved memory to the port as well, or one slow client would
		// block all reads. Do charge the excess: later pages may have much larger values
		// than the first.
		grpcserver.LimitCharge(ctx, pageBytesMax+int(max(read.bytes-size.bytes, 0)))
	}
	return resp, nil
}

// hasMorePages reports whether the requested range continues after a page.
func hasMorePages(req *kv.RangeRequest, page *kv.RangeResponse) bool {
	return page.More && (req.Limit == 0 || len(page.KVs) < req.Limit)
}

// estimate extrapolates a range's size from its first page and its key count.
func (a *API) estimate(
	ctx context.Context, req *kv.RangeRequest, first *kv.RangeResponse,
) (responseSize, error) {
	if !a.limiters.long.isBounded() {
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

// verify returns the size to reserve for a range whose estimate finds no room. The first values
// may be much longer than the others, so it measures the pages, and keeps none of them. It stops
// early once the range is sure to be refused, or to wait.
func (a *API) verify(
	ctx context.Context, req kv.RangeRequest, first kv.RangeResponse, estimate responseSize,
) (responseSize, error) {
	long, size := &a.limiters.long, responseSize{keys: estimate.keys}
	for page, err := range a.pages(ctx, req, first) {
		size.bytes += int64(keyValuesSize(page.KVs))
		switch {
		case err != nil:
			return size, err
		case !long.fits(size):
			return size, a.tooLong(size)
		case long.fits(estimate) && long.mustWait(ctx, size):
			return estimate, nil
		}
	}
	return size, nil
}

// readRest appends the other pages to the first one, and returns the size of all.
func (a *API) readRest(
	ctx context.Context, req kv.RangeRequest, resp *kv.RangeResponse,
) (size responseSize, _ error) {
	first := *resp
	resp.KVs = resp.KVs[:0]
	for page, err := range a.pages(ctx, req, first) {
		if err != nil {
			return size, err
		}
		resp.KVs, resp.More = append(resp.KVs, page.KVs...), page.More
		if size.add(page.KVs); !a.limiters.long.fits(size) {
			return size, a.tooLong(size)
		}
	}
	return size, nil
}

// pages yields the first page of req, and then reads the others at its revision. An error comes
// last. The sequence is for a single use.
func (a *API) pages(
	ctx context.Context, req kv.RangeRequest, page kv.RangeResponse,
) iter.Seq2[kv.RangeResponse, error] {
	ctx = kv.WithContinuation(ctx)
	req.WantCount, req.Revision = false, cmp.Or(req.Revision, page.Revision)
	return func(yield func(kv.RangeResponse, error) bool) {
		var err error
		for yield(page, err) && err == nil && hasMorePages(&req, &page) {
			if req.Limit > 0 {
				req.Limit -= len(page.KVs)
			}
			advance(&req, page.KVs[len(page.KVs)-1].Key)
			page, err = a.store.Range(ctx, req)
		}
	}
}

// tooLong returns the error for a range that exceeds the message or memory limit.
func (a *API) tooLong(size responseSize) error {
	return status.Errorf(codes.ResourceExhausted,
		"grpc: trying to send message larger than max (%d keys with at least %d bytes are more "+
			"than a message, or the memory of this node, can hold); ask in parts, with a limit, "+
			"or by RangeStream", size.keys, size.bytes)
}

// advance makes req continue after the last key of a page.
func advance(req *kv.RangeRequest, last []byte) {
	if req.Reverse {
		req.End = last
		return
	}
	req.Start = append(last[:len(last):len(last)], 0)
}
