package etcdapi

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
)

// streamKeysFirst is the number of keys in the first chunk of a streamed range.
const streamKeysFirst = 10

// RangeStream sends a range in chunks, all at one revision. Merged they are the
// response of Range. Only the last chunk has the header, the count and the field more.
func (s *kvServer) RangeStream(r *pb.RangeRequest, stream pb.KV_RangeStreamServer) error {
	if err := checkRangeStream(r); err != nil {
		return err
	}
	if r.CountOnly {
		return s.streamCount(stream, r)
	}
	c := chunks{api: s.api, request: r, req: rangeRequest(r), size: streamKeysFirst}
	c.req.Reverse, c.req.WantCount, c.req.BytesMax = false, false, pageBytesMax
	c.left = limitOf(r)
	request := s.api.meter.Begin(stream.Context(), "etcdserverpb.KV/RangeStream")
	defer request.End()
	defer func() { c.held.Release() }()
	first := admission.ForStream(request)
	for ctx, rest := first, kv.WithContinuation(first); !c.done; ctx = rest {
		chunk, err := c.next(ctx)
		if err != nil {
			return toEtcdError(err)
		}
		if err := stream.SendMsg(chunk); err != nil {
			return err
		}
	}
	return nil
}

func (s *kvServer) streamCount(stream pb.KV_RangeStreamServer, r *pb.RangeRequest) error {
	read, err := s.api.store.Range(stream.Context(), rangeRequest(r))
	if err != nil {
		return toEtcdError(err)
	}
	h := s.api.replyHeader(stream.Context(), read.Revision)
	return stream.SendMsg(&chunkReply{header: &h, read: read})
}

func checkRangeStream(r *pb.RangeRequest) error {
	if err := checkRange(r); err != nil {
		return err
	}
	byKey := r.SortTarget == pb.RangeRequest_KEY && r.SortOrder == pb.RangeRequest_ASCEND
	switch {
	case r.SortOrder != pb.RangeRequest_NONE && !byKey:
		return status.Error(codes.Unimplemented,
			"RangeStream does not support custom sort orders")
	case hasFilters(r):
		return status.Error(codes.Unimplemented,
			"RangeStream does not support revision filters")
	}
	return nil
}

// chunks are the parts of one streamed range.
type chunks struct {
	api     *API
	request *pb.RangeRequest
	// req reads the next chunk, at the revision of the first one.
	req kv.RangeRequest
	// size is the number of keys of the next chunk, left the rest of the limit, 0 if
	// there is none.
	size, left int
	// current is the revision of the header, from the response to the first read. sent
	// is the number of keys sent.
	current kv.Revision
	sent    int64
	done    bool
	// held is the memory of the last chunk.
	held *admission.Hold
}

// next reads the next chunk.
func (c *chunks) next(ctx context.Context) (*chunkReply, error) {
	c.req.Limit = c.size
	if c.left > 0 {
		c.req.Limit = min(c.size, c.left)
	}
	c.held.Release()
	read, held, err := c.api.readPage(ctx, c.req)
	if c.held = held; err != nil {
		return nil, err
	}
	if c.current == 0 {
		c.current = read.Revision
	}
	if c.req.Revision == 0 {
		c.req.Revision = read.Revision
	}
	c.sent += int64(len(read.KVs))
	more := read.More
	if more {
		advance(&c.req, read.KVs[len(read.KVs)-1].Key)
	}
	sortBy(c.request, read.KVs) // as in etcd, a sort target counts within each chunk
	if c.request.KeysOnly {
		dropValues(read.KVs, c.request.SortTarget)
	}
	chunk := &chunkReply{read: kv.RangeResponse{KVs: read.KVs}}
	if !more || len(read.KVs) == c.left {
		return chunk, c.last(ctx, chunk, more)
	}
	if c.left > 0 {
		c.left -= len(read.KVs)
	}
	c.size = nextChunk(c.size, keyValuesSize(read.KVs), c.api.limits.RequestBytesMax)
	return chunk, nil
}

// last completes the last chunk, and counts the keys beyond the limit.
func (c *chunks) last(ctx context.Context, chunk *chunkReply, more bool) error {
	c.done = true
	h := c.api.replyHeader(ctx, c.current)
	chunk.header, chunk.read.More, chunk.read.Count = &h, more, c.sent
	if !more {
		return nil
	}
	rest, err := c.api.store.Range(ctx, kv.RangeRequest{
		Range: c.req.Range, Revision: c.req.Revision,
		Serializable: c.req.Serializable, CountOnly: true,
	})
	chunk.read.Count += rest.Count
	return err
}

// nextChunk returns the number of keys of the next chunk, so that chunks get about as
// large as bytesTarget.
func nextChunk(size, bytes, bytesTarget int) int {
	switch {
	case bytes < bytesTarget/2:
		return size * 2
	case bytes > bytesTarget*2:
		return max(size/2, 1)
	}
	return size
}
