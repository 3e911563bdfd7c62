package etcdapi

import (
	"context"
	"sync"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

// watchLane has a gRPC stream's watches in one tenant. A stream has several only if it watches the
// prefixes of several tenants.
type watchLane struct {
	stream kv.WatchStream
	// commands has the lane's context, which is bound to its tenant.
	commands *commandQueue
	// lastRevision is the last revision that the receiver has sent.
	lastRevision kv.Revision
}

// watchClient is the gRPC stream, which the senders of all lanes share.
type watchClient struct {
	pb.Watch_WatchServer
	sending sync.Mutex
	// mixed is true if there are several lanes. No revision then holds for all watches.
	mixed atomic.Bool
}

// SendMsg implements grpc.ServerStream.
func (c *watchClient) SendMsg(m any) error {
	c.sending.Lock()
	defer c.sending.Unlock()
	return c.Watch_WatchServer.SendMsg(m)
}

// enterLane makes the lane for some keys the current one, and opens it if necessary.
func (r *watchReceiver) enterLane(keys kv.Range) error {
	ctx, err := r.api.users.ForWatch(r.ctx, keys)
	if err != nil {
		return err
	}
	tenant := auth.BoundShard(ctx)
	if r.lanes[tenant] == nil {
		stream, err := r.api.store.Watch(ctx)
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, stream.Close)
		lane := &watchLane{stream: stream, commands: newCommandQueue(ctx)}
		if r.lanes[tenant] = lane; len(r.lanes) == 1 {
			r.firstLane <- lane
		} else {
			r.client.mixed.Store(true)
			go r.send(lane)
		}
	}
	return r.switchTo(r.lanes[tenant])
}

// switchTo changes the current lane once its replies are sent, so that all are in order.
func (r *watchReceiver) switchTo(lane *watchLane) error {
	last := r.watchLane
	if r.watchLane = lane; last == nil || last == lane {
		return nil
	}
	flushed := make(chan struct{})
	if err := last.commands.put(command{flushed: flushed}); err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case <-r.ctx.Done():
		return context.Cause(r.ctx)
	}
}

// send runs the sender of a lane. Its end is that of the gRPC stream.
func (r *watchReceiver) send(lane *watchLane) {
	sender := newWatchSender(r.api, r.client, lane.stream, lane.commands)
	defer sender.close()
	r.end(sender.run())
}
