package etcdapi

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

// watchServer is etcd's Watch service. A gRPC stream has any number of watches and one
// receiver. For each tenant it has a lane: a kv.WatchStream and a sender.
//
//	client ──> receiver ──Add, Remove──> kv.WatchStream
//	              └─commands──> sender <──Next──┘
//	client <───────────────────────┘
//
// The receiver handles requests, and only the sender sends. If a client reads slowly,
// the sender waits, and the kv.WatchStream keeps the events. If it does not read at
// all, the receiver waits, too.
type watchServer struct {
	pb.UnimplementedWatchServer
	api *API
}

// invalidWatchID is the id in responses for no watch, or for all.
const invalidWatchID = -1

// watch is one watch of a stream. id is the client's, storeID the store's.
type watch struct {
	id      int64
	storeID kv.WatchID
	// from is the first revision that the client asked for, 0 for new events only.
	from kv.Revision
	// notify and fragment are the request's ProgressNotify and Fragment.
	notify, fragment bool
	// idle is true if no event was sent since the last tick, progressDue if the watch
	// gets the next progress notification.
	idle, progressDue bool
	// sentRevision is the last revision that was sent. Progress notifications never go
	// below it.
	sentRevision kv.Revision
}

// Watch implements pb.WatchServer.
func (s *watchServer) Watch(client pb.Watch_WatchServer) error {
	ctx, cancel := context.WithCancelCause(client.Context())
	defer cancel(nil)
	ctx = admission.WithSharedEvents(ctx)
	receiver := &watchReceiver{
		api: s.api, ctx: ctx, end: cancel, client: &watchClient{Watch_WatchServer: client},
		lanes: map[kv.ShardID]*watchLane{}, firstLane: make(chan *watchLane, 1),
		watches: map[int64]laneWatch{},
	}
	// It ends after this function has returned, since Recv fails then.
	go func() {
		if err := receiver.run(); err != nil {
			cancel(err)
		}
	}()
	select {
	case lane := <-receiver.firstLane:
		receiver.send(lane)
	case <-ctx.Done():
	}
	return watchError(context.Cause(ctx))
}

// watchError converts the error that ended a stream. It never returns ErrNoLeader,
// since etcd's client then gives up its watches, while after other errors it goes to
// another node. Only the admitter ends streams with ErrNoLeader, if their clients
// require a leader.
func watchError(err error) error {
	if errors.Is(err, context.Canceled) || status.Code(err) == codes.Canceled {
		return rpctypes.ErrGRPCWatchCanceled
	}
	if errors.Is(err, kv.ErrNoLeader) || errors.Is(err, kv.ErrNotReady) ||
		errors.Is(err, kv.ErrTenantNotFound) {
		return rpctypes.ErrGRPCTimeout
	}
	return toEtcdError(err)
}

// currentRevision returns a revision at or above every write that was acknowledged before the
// call. It reads no key, so it needs only the oracle, and no other shard.
func (a *API) currentRevision(ctx context.Context) (kv.Revision, error) {
	ctx, cancel := context.WithTimeout(ctx, a.requestTimeout)
	defer cancel()
	resp, err := a.store.Range(auth.AsNode(ctx), kv.RangeRequest{
		Range: kv.Range{Start: anyKey, End: anyKey}, CountOnly: true,
	})
	return resp.Revision, err
}

// knownRevision returns the newest revision that this node knows, as a member of etcd does. It
// needs no leader, and may lack writes that other nodes have acknowledged.
func (a *API) knownRevision(ctx context.Context) (kv.Revision, error) {
	ctx, cancel := context.WithTimeout(ctx, a.requestTimeout)
	defer cancel()
	resp, err := a.store.Range(auth.AsNode(ctx), kv.KnownRevisionRequest())
	return resp.Revision, err
}

// progressIntervalMin is the shortest allowed ProgressInterval.
const progressIntervalMin = 100 * time.Millisecond
