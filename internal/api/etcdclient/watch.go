package etcdclient

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/kv"
)

// Watch is a watch with backpressure: etcd's own watcher buffers without limit.
type Watch struct {
	// Responses have whole revisions, or only the revision of a progress notification. Err is set
	// when the channel is closed. It is kv.ErrCompacted if events are lost.
	Responses <-chan kv.WatchResponse
	Err       error
	cancel    context.CancelFunc
	// answered is closed at the source's first response, or when the watch fails.
	answered chan struct{}
	// open has the events of the revision whose next fragment may follow.
	open []kv.Event

	conn *grpc.ClientConn
	keys kv.Range
	// through is nil unless the watch is that of a Client.
	through *channel
	// next is the first revision that is not received, or 0 if that is unknown.
	next kv.Revision
	// wholeBytesMax is the longest response that is not asked for in fragments.
	wholeBytesMax int
	call          atomic.Pointer[watchCall]
}

// watchCall is one of the gRPC streams that a Watch uses in turn.
type watchCall struct {
	pb.Watch_WatchClient
	cancel               context.CancelFunc
	fragments, hadEvents bool
}

const (
	// The responses that are received and not taken are merged, up to so many bytes.
	watchBufferBytes = 4 << 20
	// wholeBytesMax holds the deletion of millions of keys. etcd builds a fragment in time that is
	// quadratic in its events. So fragments are only for a backlog of long values.
	wholeBytesMax = 256 << 20
)

// StartWatch watches keys from a revision on. The caller closes the watch.
func StartWatch(
	ctx context.Context, conn *grpc.ClientConn, keys kv.Range, from kv.Revision,
) (*Watch, error) {
	w := &Watch{conn: conn, keys: keys, next: from, wholeBytesMax: wholeBytesMax}
	if err := w.start(ctx); err != nil {
		return nil, err
	}
	return w, nil
}

func (w *Watch) start(ctx context.Context) error {
	ctx, w.cancel = context.WithCancel(ctx)
	if err := w.reopen(ctx, false); err != nil {
		w.cancel()
		return fmt.Errorf("watch the source: %w", err)
	}
	responses := make(chan kv.WatchResponse, 1)
	w.Responses, w.answered = responses, make(chan struct{})
	go func() {
		defer close(responses)
		w.Err = w.receive(ctx, responses)
	}()
	return nil
}

// reopen replaces the call by one from the next revision on.
func (w *Watch) reopen(ctx context.Context, fragments bool) (err error) {
	if old := w.call.Load(); old != nil {
		old.cancel()
	}
	c, bytesMax := &watchCall{fragments: fragments}, w.wholeBytesMax
	if fragments {
		bytesMax = math.MaxInt32 // grpc-proxy makes none
	}
	ctx, c.cancel = context.WithCancel(ctx)
	c.Watch_WatchClient, err = pb.NewWatchClient(w.conn).Watch(ctx,
		grpc.MaxCallRecvMsgSize(bytesMax))
	if err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{StartRevision: int64(w.next), Fragment: fragments}
	create.Key, create.RangeEnd = Bounds(w.keys)
	_ = c.Send(&pb.WatchRequest{ // Recv has the error
		RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create},
	})
	w.call.Store(c)
	return nil
}

// Close ends the watch, and waits for its goroutine.
func (w *Watch) Close() {
	w.cancel()
	for range w.Responses { //nolint:revive // nobody wants the rest
	}
}

// Progress asks for a progress notification. The source may ignore that.
func (w *Watch) Progress() {
	_ = w.call.Load().Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{
		ProgressRequest: &pb.WatchProgressRequest{},
	}})
}

// response returns the next response, from another call if this one can't deliver it.
func (w *Watch) response(ctx context.Context) (resp *pb.WatchResponse, err error) {
	for err == nil {
		c := w.call.Load()
		if c.fragments && c.hadEvents && len(w.open) == 0 {
			err = w.reopen(ctx, false)
			continue
		}
		if resp, err = c.Recv(); err == nil && w.through != nil && tenantOf(ctx) == "" {
			err = w.through.checkCluster(resp.Header)
		}
		switch {
		case isTooLarge(err) && !c.fragments && w.next != 0:
			err = w.reopen(ctx, true)
		case err != nil:
		case c.hadEvents && w.skips(resp):
			err = w.reopen(ctx, false)
		default:
			c.hadEvents = c.hadEvents || len(resp.Events) > 0
			return resp, nil
		}
	}
	return nil, err
}

// skips reports whether grpc-proxy may have left out revisions. After the first events of a watch,
// it merges that with another of the same keys, even if it has not caught up.
func (w *Watch) skips(resp *pb.WatchResponse) bool {
	return w.through != nil && w.through.proxied && len(resp.Events) > 0 &&
		kv.Revision(resp.Events[0].Kv.GetModRevision()) > w.next
}

func (w *Watch) receive(ctx context.Context, out chan kv.WatchResponse) error {
	resp, err := w.response(ctx)
	close(w.answered)
	if rev := revisionOf(resp.GetHeader()); w.next == 0 && rev > 0 {
		w.next = rev + 1
	}
	for queued := 0; ; resp, err = w.response(ctx) {
		switch {
		case err != nil:
			return fmt.Errorf("watch the source: %w", err)
		case resp.CompactRevision != 0:
			return kv.Because(kv.ErrCompacted, "the oldest revision left is %d",
				resp.CompactRevision)
		case resp.Canceled:
			return fmt.Errorf("the source ended the watch: %s", resp.CancelReason)
		}
		next, size := w.read(resp), 0
		if next.Revision == 0 {
			continue
		}
		w.next = next.Revision + 1
		for i := range next.Events {
			size += eventBytes + len(next.Events[i].KV.Key) + len(next.Events[i].KV.Value)
		}
		if queued < watchBufferBytes {
			select {
			case before := <-out:
				next.Events, size = append(before.Events, next.Events...), size+queued
			default:
			}
		}
		out <- next
		queued = size
	}
}

// eventBytes is about the size of an event without its key and value.
const eventBytes = 100

// read converts a response. It keeps the last revision of a fragment until that is complete.
func (w *Watch) read(resp *pb.WatchResponse) kv.WatchResponse {
	if len(resp.Events) == 0 {
		if resp.Created || len(w.open) > 0 {
			return kv.WatchResponse{}
		}
		return kv.WatchResponse{Revision: revisionOf(resp.Header)}
	}
	events, whole := w.open, 0
	for _, e := range resp.Events {
		next := kv.Event{KV: KeyValue(e.Kv), Deleted: e.Type == mvccpb.Event_DELETE}
		if n := len(events); n > 0 && events[n-1].KV.ModRevision != next.KV.ModRevision {
			whole = n
		}
		events = append(events, next)
	}
	if !resp.Fragment {
		whole = len(events)
	}
	if w.open = events[whole:]; whole == 0 {
		return kv.WatchResponse{}
	}
	return kv.WatchResponse{Events: events[:whole:whole], Revision: events[whole-1].KV.ModRevision}
}
