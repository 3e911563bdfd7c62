package etcdapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/miruvor/miruvor/internal/kv"
)

// streamWatchesMax bounds the ids that a stream may have in use.
const streamWatchesMax = 500_000

// etcd's errors for invalid watches. Clients compare the texts.
var (
	errWatchEmpty     = errors.New("mvcc: watcher range is empty")
	errWatchDuplicate = errors.New("mvcc: duplicate watch ID provided on the WatchStream")
)

// watchReceiver handles the requests of a stream in their order.
type watchReceiver struct {
	api      *API
	client   pb.Watch_WatchServer
	stream   kv.WatchStream
	commands *commandQueue
	// watches has the ids in use. An id is in use until the client cancels it, even if
	// the watch has ended by itself. nextID is where the search for a free id starts.
	watches map[int64]kv.WatchID
	nextID  int64
	// lastRevision is the last revision that was sent.
	lastRevision kv.Revision
}

// run handles requests until the stream ends. It returns nil if the client has only
// closed its side and still reads.
func (r *watchReceiver) run() error {
	for {
		req, err := r.client.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
		if err := r.handle(req); err != nil {
			return err
		}
	}
}

// handle handles a request. It ignores unknown ones.
func (r *watchReceiver) handle(req *pb.WatchRequest) error {
	switch {
	case req.GetCreateRequest() != nil:
		return r.create(req.GetCreateRequest())
	case req.GetCancelRequest() != nil:
		return r.cancel(req.GetCancelRequest().WatchId)
	case req.GetProgressRequest() != nil:
		return r.commands.put(command{progress: true})
	}
	return nil
}

// create adds a watch, or tells the client why it can't. It returns an error if the
// stream has to end.
//
// A watch without a start revision begins right after the revision in the reply. So a
// client that continues from there on another node misses nothing.
func (r *watchReceiver) create(req *pb.WatchCreateRequest) error {
	keys := watchRange(req)
	current, err := r.currentRevision()
	if err != nil {
		return err
	}
	id, problem := r.chooseID(req, keys)
	if problem != nil {
		return r.reject(problem)
	}
	inner := watchRequest(req, keys)
	if inner.From == 0 {
		inner.From = current + 1
	}
	w := &watch{
		id: id, from: kv.Revision(req.StartRevision),
		notify: req.ProgressNotify, fragment: req.Fragment, idle: true,
	}
	switch w.storeID, err = r.stream.Add(inner); {
	case errors.Is(err, kv.ErrInvalid), errors.Is(err, kv.ErrTooManyRequests):
		return r.reject(err)
	case errors.Is(err, kv.ErrPermissionDenied), errors.Is(err, kv.ErrUnauthenticated):
		return r.reject(toEtcdError(err))
	case err != nil:
		return err
	}
	r.watches[id] = w.storeID
	return r.commands.put(command{
		reply:   &pb.WatchResponse{Header: r.api.header(current), WatchId: id, Created: true},
		started: w,
	})
}

// chooseID returns the id of a new watch, or an error if the request is invalid.
func (r *watchReceiver) chooseID(req *pb.WatchCreateRequest, keys kv.Range) (int64, error) {
	switch _, used := r.watches[req.WatchId]; {
	case req.StartRevision < 0:
		return 0, rpctypes.ErrCompacted
	case keys.Empty():
		return 0, errWatchEmpty
	case len(r.watches) >= streamWatchesMax:
		return 0, fmt.Errorf("%w: the stream has %d watches",
			rpctypes.ErrTooManyRequests, len(r.watches))
	case req.WatchId == 0:
		return r.freeID(), nil
	case used:
		return 0, errWatchDuplicate
	}
	return req.WatchId, nil
}

// freeID returns the next id that is not in use.
func (r *watchReceiver) freeID() int64 {
	for {
		id := r.nextID
		r.nextID++
		if _, used := r.watches[id]; !used {
			return id
		}
	}
}

// reject tells the client why a watch was not created.
func (r *watchReceiver) reject(why error) error {
	return r.commands.put(command{reply: &pb.WatchResponse{
		Header: r.api.header(r.lastRevision), WatchId: invalidWatchID,
		Created: true, Canceled: true, CancelReason: why.Error(),
	}})
}

// cancel removes a watch. An unknown id gets no reply.
func (r *watchReceiver) cancel(id int64) error {
	inner, ok := r.watches[id]
	if !ok {
		return nil
	}
	delete(r.watches, id)
	r.stream.Remove(inner)
	// Without a leader the reply has an earlier revision. The watch ends all the same.
	_, _ = r.currentRevision()
	return r.commands.put(command{
		reply: &pb.WatchResponse{
			Header: r.api.header(r.lastRevision), WatchId: id, Canceled: true,
		},
		removed: inner,
	})
}

// currentRevision returns the revision for the next reply.
func (r *watchReceiver) currentRevision() (kv.Revision, error) {
	rev, err := r.api.currentRevision(r.commands.ctx)
	r.lastRevision = max(r.lastRevision, rev)
	switch {
	case r.commands.ctx.Err() != nil:
		return 0, context.Cause(r.commands.ctx)
	case errors.Is(err, kv.ErrTooManyRequests), errors.Is(err, context.DeadlineExceeded):
		return 0, kv.ErrTimeout
	}
	return r.lastRevision, err
}

// watchRange returns the range of a request. As in etcd, an empty key is the first
// possible key.
func watchRange(req *pb.WatchCreateRequest) kv.Range {
	key := req.Key
	if len(key) == 0 {
		key = []byte{0}
	}
	return keyRange(slices.Clip(key), req.RangeEnd)
}

// watchRequest converts a request. It ignores unknown filters.
func watchRequest(req *pb.WatchCreateRequest, keys kv.Range) kv.WatchRequest {
	inner := kv.WatchRequest{
		Range: keys, From: kv.Revision(req.StartRevision), PrevKV: req.PrevKv,
	}
	for _, f := range req.Filters {
		switch f {
		case pb.WatchCreateRequest_NOPUT:
			inner.NoPut = true
		case pb.WatchCreateRequest_NODELETE:
			inner.NoDelete = true
		}
	}
	return inner
}
