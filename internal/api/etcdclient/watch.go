package etcdclient

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// Watch is a watch with backpressure: etcd's own watcher buffers without limit.
type Watch struct {
	// Responses have whole revisions, or only the revision of a progress notification. Err is set
	// when the channel is closed. It is kv.ErrCompacted if events are lost.
	Responses <-chan kv.WatchResponse
	Err       error
	stream    pb.Watch_WatchClient
	cancel    context.CancelFunc
	// answered is closed at the source's first response, or when the watch fails.
	answered chan struct{}
	// open has the events of the revision whose next fragment may follow.
	open []kv.Event
}

// The responses that are received and not taken are merged, up to so many bytes.
const watchBufferBytes = 4 << 20

// StartWatch watches keys from a revision on. The caller closes the watch.
func StartWatch(
	ctx context.Context, conn *grpc.ClientConn, keys kv.Range, from kv.Revision,
) (*Watch, error) {
	ctx, cancel := context.WithCancel(ctx)
	stream, err := pb.NewWatchClient(conn).Watch(ctx, grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		cancel()
		return nil, fmt.Errorf("watch the source: %w", err)
	}
	create := &pb.WatchCreateRequest{StartRevision: int64(from), Fragment: true}
	create.Key, create.RangeEnd = Bounds(keys)
	_ = stream.Send(&pb.WatchRequest{ // Recv has the error
		RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create},
	})
	responses := make(chan kv.WatchResponse, 1)
	w := &Watch{Responses: responses, stream: stream, cancel: cancel, answered: make(chan struct{})}
	go func() {
		defer close(responses)
		w.Err = w.receive(responses)
	}()
	return w, nil
}

// Close ends the watch, and waits for its goroutine.
func (w *Watch) Close() {
	w.cancel()
	for range w.Responses { //nolint:revive // nobody wants the rest
	}
}

// Progress asks for a progress notification. If that fails, the watch ends.
func (w *Watch) Progress() {
	_ = w.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{
		ProgressRequest: &pb.WatchProgressRequest{},
	}})
}

func (w *Watch) receive(out chan kv.WatchResponse) error {
	resp, err := w.stream.Recv()
	close(w.answered)
	for queued := 0; ; resp, err = w.stream.Recv() {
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

// stream is a Watch as a follow.Stream.
type stream struct {
	*Watch
	client *Client
	conn   *grpc.ClientConn
	// early means an etcd before 3.6. It skips no revisions, and may report progress before it has
	// sent the events.
	early bool
}

// Watch implements follow.Source.
func (c *Client) Watch(ctx context.Context, from kv.Revision) (follow.Stream, error) {
	s := &stream{client: c}
	md, err := call(ctx, c, quickRead,
		func(ctx context.Context, conn *grpc.ClientConn) (metadata.MD, error) {
			md, _ := metadata.FromOutgoingContext(ctx)
			st, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
			if err != nil {
				return nil, err
			}
			s.conn, s.early = conn, isEarly(st.Version)
			return md, awaitApplied(ctx, conn) // which tests the token
		})
	if err == nil {
		s.Watch, err = StartWatch(metadata.NewOutgoingContext(ctx, md), s.conn, kv.Range{}, from)
	}
	if err != nil {
		return nil, err
	}
	select {
	case <-s.answered:
		return s, nil
	case <-time.After(quickRead.timeout):
		s.Close()
		return nil, kv.Because(kv.ErrNoLeader, "the source does not confirm the watch")
	}
}

func isEarly(version string) bool {
	minor, _, _ := strings.Cut(strings.TrimPrefix(version, "3."), ".")
	return len(minor) == 1 && minor < "6"
}

func (s *stream) Progress() {
	if !s.early {
		s.Watch.Progress()
	}
}

func (s *stream) Next(wait time.Duration) (kv.WatchResponse, error) {
	if wait == 0 && len(s.Responses) == 0 {
		return kv.WatchResponse{}, nil
	}
	select {
	case resp, open := <-s.Responses:
		if !open {
			return resp, s.Err
		}
		return resp, nil
	case <-time.After(wait):
	}
	if c := s.client; c.members[c.failures.Load()%uint64(len(c.members))].conn != s.conn {
		return kv.WatchResponse{}, errors.New("the watched member of the source has failed")
	}
	return kv.WatchResponse{}, nil
}
