package etcdimport

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/miruvor/miruvor/internal/kv"
)

// change has all changes of one revision of the source, each key once.
type change struct {
	revision kv.Revision
	ops      []kv.Op
	bytes    int
}

// watchMessage is a decoded watch response.
type watchMessage struct {
	changes []change
	// watermark is a revision up to which all events were sent before, 0 if the message
	// has none.
	watermark kv.Revision
}

// watch is a raw watch stream on the source, which gives backpressure: etcd's own watcher
// would buffer without limit if the target is slow.
type watch struct {
	stream   pb.Watch_WatchClient
	cancel   context.CancelFunc
	messages chan watchMessage
	// err is the reason why messages was closed.
	err error
	// open is the revision that is being received: its next fragment may follow.
	open *assembly
}

// watchBufferMax limits the buffered messages.
const watchBufferMax = 16

// startWatch watches the source from a revision on. The caller stops the watch.
func (s *source) startWatch(ctx context.Context, from kv.Revision) (*watch, error) {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	w := &watch{cancel: cancel, messages: make(chan watchMessage, watchBufferMax)}
	var err error
	w.stream, err = pb.NewWatchClient(s.client.ActiveConnection()).Watch(ctx)
	if err == nil {
		key, end := bounds(s.keys)
		err = w.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{
				Key: []byte(key), RangeEnd: []byte(end), StartRevision: int64(from),
				ProgressNotify: true, Fragment: true,
			},
		}})
	}
	if err != nil {
		cancel()
		return nil, fmt.Errorf("watch the source: %w", err)
	}
	go func() {
		defer close(w.messages)
		w.err = w.receive(ctx)
	}()
	return w, nil
}

// stop ends the watch and waits for its goroutine.
func (w *watch) stop() {
	w.cancel()
	for range w.messages { //nolint:revive // the rest is sent again after the mark
	}
}

// askProgress requests a watermark. If that fails, receive fails, too.
func (w *watch) askProgress() {
	_ = w.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{
		ProgressRequest: &pb.WatchProgressRequest{},
	}})
}

func (w *watch) receive(ctx context.Context) error {
	for {
		resp, err := w.stream.Recv()
		if err != nil {
			return fmt.Errorf("watch the source: %w", err)
		}
		if resp.Canceled {
			return canceled(resp)
		}
		message := w.read(resp)
		if message.watermark == 0 && len(message.changes) == 0 {
			continue
		}
		select {
		case w.messages <- message:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func canceled(resp *pb.WatchResponse) error {
	if resp.CompactRevision != 0 {
		return fmt.Errorf("%w: the oldest one left is %d", errSourceCompacted,
			resp.CompactRevision)
	}
	return fmt.Errorf("the source ended the watch: %s", resp.CancelReason)
}

// read converts a response. It keeps the last revision of a fragment back until that is
// complete.
func (w *watch) read(resp *pb.WatchResponse) watchMessage {
	var message watchMessage
	for _, e := range resp.Events {
		at := kv.Revision(e.Kv.ModRevision)
		if w.open != nil && w.open.revision != at {
			message.changes = append(message.changes, w.open.change())
			w.open = nil
		}
		if w.open == nil {
			w.open = &assembly{revision: at, at: map[string]int{}}
		}
		w.open.add(e)
	}
	if !resp.Fragment && w.open != nil {
		message.changes = append(message.changes, w.open.change())
		w.open = nil
	}
	if len(resp.Events) == 0 && !resp.Created {
		message.watermark = kv.Revision(resp.Header.Revision)
	}
	return message
}

// assembly collects the events of a revision.
type assembly struct {
	revision kv.Revision
	ops      []kv.Op
	// at indexes ops by key. A later event for a key replaces the earlier one.
	at map[string]int
}

func (a *assembly) add(e *mvccpb.Event) {
	if isMark(e.Kv.Key) {
		return
	}
	var b batch
	if e.Type == mvccpb.Event_DELETE {
		b.delete(e.Kv.Key)
	} else {
		k := keyValue(e.Kv)
		b.put(&k)
	}
	if i, ok := a.at[string(e.Kv.Key)]; ok {
		a.ops[i] = b.ops[0]
		return
	}
	a.at[string(e.Kv.Key)] = len(a.ops)
	a.ops = append(a.ops, b.ops[0])
}

func (a *assembly) change() change {
	c := change{revision: a.revision, ops: a.ops}
	for _, op := range a.ops {
		c.bytes += opBytes(op)
	}
	return c
}
