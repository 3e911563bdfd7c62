package etcdapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/miruvor/miruvor/internal/admission"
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
	api    *API
	client *watchClient
	// ctx is that of the gRPC stream, which end ends.
	ctx context.Context
	end context.CancelCauseFunc
	// watchLane is the lane of the last request, nil at first. The handler's goroutine runs the
	// sender of firstLane.
	*watchLane
	lanes     map[kv.ShardID]*watchLane
	firstLane chan *watchLane
	// watches has the ids in use. An id is in use until the client cancels it, even if
	// the watch has ended by itself. nextID is where the search for a free id starts.
	watches map[int64]laneWatch
	nextID  int64
}

type laneWatch struct {
	lane *watchLane
	id   kv.WatchID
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
		for _, lane := range r.lanes {
			if err := lane.commands.put(command{progress: true}); err != nil {
				return err
			}
		}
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
	if err := r.enterLane(keys); err != nil {
		return r.refuse(err)
	}
	current, err := r.knownRevision()
	if err != nil {
		return err
	}
	id, problem := r.chooseID(req, keys)
	if problem != nil {
		return r.reject(problem)
	}
	inner := watchRequest(req, keys)
	inner.From = cmp.Or(inner.From, current+1)
	inner.AfterKnown = inner.From > current
	w := &watch{
		id: id, from: kv.Revision(req.StartRevision),
		notify: req.ProgressNotify, fragment: req.Fragment, idle: true,
	}
	if w.storeID, err = r.stream.Add(inner); err != nil {
		return r.refuse(err)
	}
	r.watches[id] = laneWatch{r.watchLane, w.storeID}
	return r.commands.put(command{
		reply: &pb.WatchResponse{
			Header: r.api.header(r.commands.ctx, current), WatchId: id, Created: true,
		},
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

// refuse rejects a watch after an error of the store, or returns that if the stream has to end.
func (r *watchReceiver) refuse(err error) error {
	switch {
	case admission.IsOverload(err): // clients resume the watches of a stream, but no rejected one
	case errors.Is(err, kv.ErrInvalid), errors.Is(err, kv.ErrTooManyRequests),
		errors.Is(err, kv.ErrTenantNotFound), errors.Is(err, kv.ErrTenantLost):
		return r.reject(err)
	case errors.Is(err, kv.ErrPermissionDenied), errors.Is(err, kv.ErrUnauthenticated):
		return r.reject(toEtcdError(err))
	}
	return err
}

// reject tells the client why a watch was not created.
func (r *watchReceiver) reject(why error) error {
	reply := &pb.WatchResponse{
		WatchId: invalidWatchID, Created: true, Canceled: true, CancelReason: why.Error(),
	}
	if r.watchLane == nil {
		reply.Header = r.api.header(r.ctx, 0)
		return r.client.SendMsg(reply)
	}
	reply.Header = r.api.header(r.commands.ctx, r.lastRevision)
	return r.commands.put(command{reply: reply})
}

// cancel removes a watch. An unknown id gets no reply.
func (r *watchReceiver) cancel(id int64) error {
	inner, ok := r.watches[id]
	if !ok {
		return nil
	}
	delete(r.watches, id)
	if err := r.switchTo(inner.lane); err != nil {
		return err
	}
	r.stream.Remove(inner.id)
	// If this fails, the reply has an earlier revision. The watch ends all the same.
	_, _ = r.knownRevision()
	return r.commands.put(command{
		reply: &pb.WatchResponse{
			Header: r.api.header(r.commands.ctx, r.lastRevision), WatchId: id, Canceled: true,
		},
		removed: inner.id,
	})
}

// knownRevision returns the revision for the next reply.
func (r *watchReceiver) knownRevision() (kv.Revision, error) {
	rev, err := r.api.knownRevision(r.commands.ctx)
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
		Serializable: req.StartRevision != 0,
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
