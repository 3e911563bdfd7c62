package server_test

import (
	"bytes"
	"errors"
	"io"
	"path"
	"sync"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// sourceProxy stands between a follower and its source.
type sourceProxy struct {
	to *grpc.ClientConn
	// intercept runs before a response is passed on. It gets the first request of the call.
	intercept func(method string, request, response []byte)
	watches   atomic.Int32
}

func (c *cluster) followsThrough(p *sourceProxy, source *cluster) *cluster {
	p.to = source.dialGRPC()
	listener := virtual.Listen(virtual.Address())
	proxy := grpc.NewServer(grpc.UnknownServiceHandler(p.serve))
	go func() { _ = proxy.Serve(listener) }()
	c.t.Cleanup(func() { proxy.Stop(); _ = p.to.Close() })
	c.config.Follow = []string{listener.Addr().String()}
	return c
}

// serve passes on the requests of a call, and all responses. An Empty keeps unknown fields.
func (p *sourceProxy) serve(_ any, in grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(in)
	if path.Base(method) == "Watch" {
		p.watches.Add(1)
	}
	var request, response emptypb.Empty
	md, _ := metadata.FromIncomingContext(in.Context())
	ctx := metadata.NewOutgoingContext(in.Context(), md)
	desc := &grpc.StreamDesc{ServerStreams: true, ClientStreams: path.Base(method) == "Watch"}
	out, err := p.to.NewStream(ctx, desc, method)
	if err == nil {
		err = errors.Join(in.RecvMsg(&request), out.SendMsg(&request))
	}
	if err == nil && desc.ClientStreams {
		go func() { // these requests ask for progress
			for next := new(emptypb.Empty); in.RecvMsg(next) == nil && out.SendMsg(next) == nil; {
				next = new(emptypb.Empty)
			}
		}()
	}
	for err == nil {
		if err = out.RecvMsg(&response); err == nil {
			p.intercept(path.Base(method), request.ProtoReflect().GetUnknown(),
				response.ProtoReflect().GetUnknown())
			err = in.SendMsg(&response)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func TestSourceCompactsDuringPastRead(t *testing.T) {
	virtual.Test(t, testSourceCompactsDuringPastRead)
}

func testSourceCompactsDuringPastRead(t *testing.T) {
	a, b := newCluster(t, "a").start(), newCluster(t, "b")
	at, head := a.put("x"), a.put("x")
	p := &sourceProxy{intercept: func(method string, request, _ []byte) {
		var req pb.RangeRequest
		if method == "Range" && proto.Unmarshal(request, &req) == nil && req.Revision == int64(at) {
			must(a.Compact(t.Context(), head))
			a.put("after the compaction")
			b.list(0)
		}
	}}
	b.followsThrough(p, a).start().list(0)
	resp, err := b.Range(t.Context(), kv.RangeRequest{Revision: at})
	if !errors.Is(err, kv.ErrCompacted) && resp.Revision != head {
		t.Errorf("it read revision %d at %d, after its compaction: %v", at, resp.Revision, err)
	}
}

func TestSourceCompactsDuringCopy(t *testing.T) { virtual.Test(t, testSourceCompactsDuringCopy) }

func testSourceCompactsDuringCopy(t *testing.T) {
	a, p, sent := newCluster(t, "a").start(), new(sourceProxy), make(chan struct{})
	a.put("x")
	markSent := sync.OnceFunc(func() { close(sent) })
	compact := sync.OnceValue(func() kv.Revision {
		floor := a.put("y", "z", "the floor")
		if p.watches.Load() > 0 {
			<-sent
		}
		must(a.Compact(t.Context(), floor))
		return floor
	})
	p.intercept = func(method string, _, response []byte) {
		if method == "Snapshot" {
			compact()
		} else if bytes.Contains(response, []byte("the floor")) {
			markSent()
		}
	}
	b := newCluster(t, "b").followsThrough(p, a).start()
	b.requireEqual(a, compact())
	if why := must(b.server.Status(t.Context())).Follow.StartedOver; why != "" {
		t.Errorf("it has started over: %s", why)
	}
}

// Between two watches, a compaction could make the follower start over.
func TestCancelKeepsTheWatchOfTheSource(t *testing.T) {
	virtual.Test(t, testCancelKeepsTheWatchOfTheSource)
}

func testCancelKeepsTheWatchOfTheSource(t *testing.T) {
	a, b := newCluster(t, "a").start(), newCluster(t, "b")
	var fenced atomic.Bool
	p := &sourceProxy{intercept: func(method string, _, response []byte) {
		var resp pb.AlarmResponse
		if method == "Alarm" && proto.Unmarshal(response, &resp) == nil && len(resp.Alarms) > 0 {
			fenced.Store(true)
		}
		if method == "LeaseLeases" && fenced.Load() {
			_, _ = b.Promote(t.Context(), follow.Request{Cancel: true})
		}
	}}
	b.followsThrough(p, a).start()
	if _, err := b.Promote(t.Context(), follow.Request{}); !errors.Is(err, kv.ErrInvalid) {
		t.Fatalf("the promotion was not called off: %v", err)
	}
	for range 2 { // the promotion itself may replay the first
		b.requireEqual(a, b.put("x"))
	}
	if n := p.watches.Load(); n != 1 {
		t.Errorf("it has watched the source %d times", n)
	}
}
