package server

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// A stream that is not read takes its caller's memory, and loses it to one that is. That one misses
// nothing, and nothing stays in the ledger.
func TestUnreadStreamEndsForAnother(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	l := newLimitedUser(t, kv.Share{})
	l.ledger.SetSize(admission.Events, 1<<20)
	ctx, _ := l.dial("ann")
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := grpc.NewClient(l.address, grpc.WithStaticStreamWindowSize(64<<10),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	l.must(err)
	defer conn.Close()
	put := &pb.PutRequest{Key: []byte("a"), Value: make([]byte, 700<<10)}
	for range 3 {
		_, err := pb.NewKVClient(conn).Put(ctx, put)
		l.must(err)
	}
	watch := func() pb.Watch_WatchClient {
		stream, err := pb.NewWatchClient(conn).Watch(ctx)
		l.must(err)
		l.must(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: put.Key, StartRevision: 1},
		}}))
		_, err = stream.Recv()
		l.must(err)
		return stream
	}
	unread := watch()
	l.await(func() bool { return l.held().EventBytes > 0 })
	for read, next := watch(), int64(1); next <= 3; {
		resp, err := read.Recv()
		l.must(err)
		for _, e := range resp.Events {
			if next++; e.Kv.Version != next-1 {
				t.Fatalf("event %d has the version %d", next-1, e.Kv.Version)
			}
		}
	}
	if _, err := unread.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("the unread stream ends with %v", err)
	}
	cancel()
	l.await(func() bool { return l.held() == kv.Holder{Connections: 1} })
}

func (l limitedUser) held() (sum kv.Holder) {
	for _, h := range l.ledger.Holders() {
		sum.Add(h)
	}
	return sum
}

func TestSignInCountsItsConnection(t *testing.T) {
	t.Parallel()
	l := newLimitedUser(t, kv.Share{Connections: 1})
	for _, want := range []codes.Code{codes.OK, codes.Unavailable} {
		_, conn := l.dial("")
		req := &pb.AuthenticateRequest{Name: "ann", Password: "p"}
		_, err := pb.NewAuthClient(conn).Authenticate(t.Context(), req)
		if status.Code(err) != want {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

// Messages that wait in a stream count for its caller, who loses that stream and no other.
func TestStreamWithTooManyMessagesEnds(t *testing.T) {
	t.Parallel()
	l := newLimitedUser(t, kv.Share{})
	l.ledger.SetSize(admission.Messages, 1<<20)
	create := func(user string, keyBytes int) error {
		ctx, conn := l.dial(user)
		defer conn.Close()
		stream, err := pb.NewWatchClient(conn).Watch(ctx)
		l.must(err)
		_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: make([]byte, keyBytes)},
		}}) // Recv has the error
		_, err = stream.Recv()
		return err
	}
	others := l.ledger.Open(
		admission.WithAccount(t.Context(), l.ledger.Of(admission.UserName("ann"))),
		admission.Messages)
	others.Set(780 << 10)
	if err := create("ann", 50<<10); status.Code(err) != codes.Unavailable {
		t.Errorf("beyond its caller's part: %v", err)
	}
	l.must(create("ann", 1))
	l.must(create("root", 50<<10))
	others.Release()
	l.await(func() bool { return l.held() == kv.Holder{} })
}

// What a client keeps open counts for it, and is given back.
func TestLongRequestsAreCounted(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	l := newLimitedUser(t, kv.Share{})
	long := strings.Repeat("a", 100_000)
	head := " HTTP/1.1\r\nHost: " + l.address + "\r\nAuthorization: Bearer " + l.tokens["ann"]
	for _, request := range []string{
		"POST /v3/kv/put" + head + "\r\nContent-Length: 100000\r\n\r\n{",
		"POST /v3/watch" + head + "\r\nTransfer-Encoding: chunked\r\n\r\nfffff\r\n\"" + long,
		"GET /v1/watch?prefix=a" + head + "\r\nLong: " + long + "\r\n\r\n",
		"GET /v1/kv/a" + head + "\r\nUnfinished: " + long,
		http2.ClientPreface + unfinishedHeader(),
	} {
		conn, err := net.Dial("tcp", l.address)
		l.must(err)
		_, err = io.WriteString(conn, request)
		l.must(err)
		l.await(func() bool { return l.held().RequestBytes >= int64(len(request)) })
		l.must(conn.Close())
		l.await(func() bool { return l.held() == kv.Holder{} })
	}
}

// Without memory for their answers, calls wait, and have no effect meanwhile.
func TestLongAnswersWaitForMemory(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	l := newLimitedUser(t, kv.Share{})
	ctx, conn := l.dial("ann")
	keys, leases := pb.NewKVClient(conn), pb.NewLeaseClient(conn)
	for id := range int64(200) {
		_, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id + 1, TTL: 1000})
		l.must(err)
	}
	long := []byte(strings.Repeat("k", 50_000))
	for _, key := range [][]byte{[]byte("a"), long} {
		_, err := keys.Put(ctx, &pb.PutRequest{Key: key, Value: long, Lease: 1})
		l.must(err)
	}
	get := func(path string) func() (any, error) {
		req, err := http.NewRequest(http.MethodGet, "http://"+l.address+path, nil)
		l.must(err)
		req.Header.Set("Authorization", "Bearer "+l.tokens["ann"])
		req.Header.Set("Accept-Encoding", "identity")
		return func() (any, error) {
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				return nil, err
			}
			return nil, resp.Body.Close()
		}
	}
	l.ledger.SetSize(admission.Answers, 1<<20)
	for name, call := range map[string]func() (any, error){
		"a previous value": func() (any, error) {
			return keys.Put(ctx, &pb.PutRequest{Key: []byte("a"), Value: long, PrevKv: true})
		},
		"a kept value": func() (any, error) {
			return keys.Put(ctx, &pb.PutRequest{Key: []byte("a"), IgnoreValue: true})
		},
		"the keys of a lease": func() (any, error) {
			return leases.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 1, Keys: true})
		},
		"all leases": func() (any, error) {
			return leases.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
		},
		"a history": get("/v1/history?key=a"), "metrics": get("/metrics"),
	} {
		ann := admission.WithAccount(t.Context(), l.ledger.Of(admission.UserName("ann")))
		others, done := l.ledger.Open(ann, admission.Answers), make(chan error)
		others.Set(10 << 20)
		go func() { _, err := call(); done <- err }()
		l.await(func() bool { return l.held().Waiting == 1 })
		others.Release()
		if err := <-done; err != nil {
			t.Errorf("%s: %v", name, err)
		}
		l.await(func() bool { return l.held().AnswerBytes == 0 })
	}
	got, err := keys.Range(ctx, &pb.RangeRequest{Key: []byte("a")})
	if l.must(err); got.Kvs[0].Version != 3 {
		t.Errorf("three puts have made the version %d", got.Kvs[0].Version)
	}
}

// A short line of a header takes far more memory than its text.
func TestLinesOfAHeaderAreCounted(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	const lines = 1000
	l := newLimitedUser(t, kv.Share{})
	head := "GET /v1/watch?prefix=a HTTP/1.1\r\nHost: " + l.address + "\r\nAuthorization: Bearer " +
		l.tokens["ann"] + strings.Repeat("\r\na:", lines)
	conn, err := net.Dial("tcp", l.address)
	l.must(err)
	defer conn.Close()
	_, err = io.WriteString(conn, head)
	l.must(err)
	l.await(func() bool { return l.held().RequestBytes > 100*lines })
	_, err = io.WriteString(conn, "\r\n\r\n")
	l.must(err)
	l.await(func() bool { return l.held().Watches == 1 && l.held().RequestBytes > 100*lines })
}

// A write that runs again pays its bytes once, or it would be refused for its own first run.
func TestLongAnswerPaysItsRequestOnce(t *testing.T) {
	t.Parallel()
	l := newLimitedUser(t, kv.Share{BytesPerSecond: 10_000})
	ctx, conn := l.dial("root")
	put := &pb.PutRequest{Key: []byte("a"), Value: make([]byte, 1<<20)}
	_, err := pb.NewKVClient(conn).Put(ctx, put)
	l.must(err)
	ctx, conn = l.dial("ann")
	put.Value, put.PrevKv = put.Value[:300_000], true
	_, err = pb.NewKVClient(conn).Put(ctx, put)
	l.must(err)
}

// unfinishedHeader returns the frames that begin a connection and a long header.
func unfinishedHeader() string {
	var frames strings.Builder
	f, part := http2.NewFramer(&frames, nil), make([]byte, 16<<10)
	_ = errors.Join( // a Builder never fails
		f.WriteSettings(),
		f.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: part}),
		f.WriteContinuation(1, false, part), f.WriteContinuation(1, false, part))
	return frames.String()
}

func TestLongKeyCountsAsManyWatches(t *testing.T) {
	t.Parallel()
	l := newLimitedUser(t, kv.Share{})
	ctx, conn := l.dial("ann")
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	l.must(err)
	l.must(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: make([]byte, 100<<10)},
	}}))
	l.await(func() bool { return l.held().Watches > 150 })
	l.must(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{
		CancelRequest: &pb.WatchCancelRequest{},
	}}))
	l.await(func() bool { return l.held().Watches == 0 })
}

// All clients connect, sign in and call at once, as after a restart of their node.
func TestStormOfReconnectsIsServed(t *testing.T) {
	suite.SkipIfQuick(t)
	l := newLimitedUser(t, kv.Share{})
	var clients sync.WaitGroup
	n := suite.Size(300, 2000)
	for range n {
		_, conn := l.dial("")
		clients.Go(func() {
			if err := signInAndWatch(t.Context(), conn); err != nil {
				t.Error(err)
			}
		})
	}
	if clients.Wait(); l.held().Watches != int64(n) {
		t.Errorf("%d clients hold %+v", n, l.held())
	}
}

func signInAndWatch(ctx context.Context, conn *grpc.ClientConn) error {
	signed, err := pb.NewAuthClient(conn).Authenticate(ctx,
		&pb.AuthenticateRequest{Name: "ann", Password: "p"})
	if err != nil {
		return err
	}
	ctx = metadata.AppendToOutgoingContext(ctx, "token", signed.Token)
	if _, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("a")}); err != nil {
		return err
	}
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return err
	}
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte("a")},
	}}) // Recv has the error
	resp, err := stream.Recv()
	if err == nil && resp.Canceled {
		return errors.New(resp.CancelReason)
	}
	return err
}
