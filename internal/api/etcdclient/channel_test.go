package etcdclient

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// fakeProxy is a grpc-proxy before an etcd that refuses each password.
type fakeProxy struct {
	pb.UnimplementedKVServer
	pb.UnimplementedAuthServer
	pb.UnimplementedWatchServer
	header          atomic.Pointer[pb.ResponseHeader]
	writes, signIns atomic.Int64
	// watched returns the responses of a watch.
	watched func(*pb.WatchCreateRequest) []*pb.WatchResponse
}

func (f *fakeProxy) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Header: f.header.Load()}, nil
}

func (f *fakeProxy) Compact(
	context.Context, *pb.CompactionRequest,
) (*pb.CompactionResponse, error) {
	f.writes.Add(1)
	return nil, rpctypes.ErrGRPCUserEmpty
}

func (f *fakeProxy) Authenticate(
	context.Context, *pb.AuthenticateRequest,
) (*pb.AuthenticateResponse, error) {
	f.signIns.Add(1)
	return nil, rpctypes.ErrGRPCAuthFailed
}

func (f *fakeProxy) Watch(stream pb.Watch_WatchServer) error {
	req, err := stream.Recv()
	if err != nil {
		return err
	}
	for _, resp := range f.watched(req.GetCreateRequest()) {
		err = errors.Join(err, stream.Send(resp))
	}
	return err
}

// connect returns a client for cluster 1 at revision 5, and its channel.
func (f *fakeProxy) connect(t *testing.T) (*Client, *channel) {
	f.header.Store(&pb.ResponseHeader{ClusterId: 1, Revision: 5})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.UnknownServiceHandler(answers{}.serve))
	pb.RegisterKVServer(server, f)
	pb.RegisterAuthServer(server, f)
	pb.RegisterWatchServer(server, f)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	c, err := New(Options{
		Endpoints: []string{"http://" + listener.Addr().String()}, User: "root",
		Guard: follow.Unrecorded{Head: follow.Head{Cluster: 1, Revision: 5}},
	})
	if err == nil {
		t.Cleanup(c.Close)
		_, err = c.Head(t.Context(), 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c, c.surveys.latest().channels[0]
}

func TestSourceChangesBehindProxy(t *testing.T) {
	for _, h := range []*pb.ResponseHeader{
		{ClusterId: 2, Revision: 9}, {ClusterId: 1, Revision: 4},
	} {
		var f fakeProxy
		c, _ := f.connect(t)
		f.header.Store(h)
		if _, err := c.Range(t.Context(), kv.RangeRequest{}); err == nil {
			t.Errorf("%v: it takes the answer", h)
		}
		if _, err := c.Compact(t.Context(), 1); f.writes.Load() > 0 {
			t.Errorf("%v: it sends a write: %v", h, err)
		}
		if head, err := c.Head(t.Context(), 0); !head.Replaced {
			t.Errorf("%v: %+v, %v", h, head, err)
		}
	}
}

// A reconnect may come between the choice of a channel and the call.
func TestNoCallOnAnotherSocket(t *testing.T) {
	var f fakeProxy
	_, ch := f.connect(t)
	ch.conn.sockets.Add(1)
	_, err := try(t.Context(), ch, write,
		unary[pb.CompactionResponse]("KV/Compact", &pb.CompactionRequest{}))
	if !errors.Is(err, kv.ErrNoLeader) || f.writes.Load() > 0 {
		t.Errorf("%d writes: %v", f.writes.Load(), err)
	}
}

func TestSignInsBackOff(t *testing.T) {
	var f fakeProxy
	c, _ := f.connect(t)
	began := time.Now()
	for range 50 {
		if _, err := c.Compact(t.Context(), 1); !errors.Is(err, kv.ErrNotReady) {
			t.Fatal(err)
		}
	}
	if n, took := f.signIns.Load(), time.Since(began); n > 1+took.Milliseconds()/100 {
		t.Errorf("%d sign-ins in %v", n, took)
	}
}

// TestWatchReopens has a response that is too long, and a gap. Only the former needs fragments.
func TestWatchReopens(t *testing.T) {
	at := func(rev int64, bytes int) *pb.WatchResponse {
		put := &mvccpb.Event{Kv: &mvccpb.KeyValue{ModRevision: rev, Value: make([]byte, bytes)}}
		return &pb.WatchResponse{Events: []*mvccpb.Event{put}}
	}
	type request struct {
		from      int64
		fragments bool
	}
	f := fakeProxy{watched: func(req *pb.WatchCreateRequest) []*pb.WatchResponse {
		return map[request][]*pb.WatchResponse{
			{2, false}: {at(2, 1), at(3, 200)}, {3, true}: {at(3, 200)},
			{4, false}: {at(4, 1), at(6, 1)}, {5, false}: {at(5, 1), at(6, 1)},
		}[request{req.StartRevision, req.Fragment}]
	}}
	_, ch := f.connect(t)
	w := &Watch{conn: ch.conn.ClientConn, through: ch, next: 2, wholeBytesMax: 100}
	if err := w.start(ch.authorize(t.Context())); err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	var got []kv.Revision
	for resp := range w.Responses {
		for _, e := range resp.Events {
			got = append(got, e.KV.ModRevision)
		}
	}
	if !slices.Equal(got, []kv.Revision{2, 3, 4, 5, 6}) {
		t.Errorf("%v, and then: %v", got, w.Err)
	}
}
