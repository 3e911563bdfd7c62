package server

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/server/config"
	"github.com/miruvor/miruvor/internal/testing/processes"
)

// limitedUser is a server with the users root, and ann who has a share.
type limitedUser struct {
	*testing.T
	address string
	tokens  map[string]string
	ledger  *admission.Ledger
}

func (l limitedUser) must(err error) {
	if l.Helper(); err != nil {
		l.Fatal(err)
	}
}

func newLimitedUser(t *testing.T, share kv.Share) limitedUser {
	t.Helper()
	l := limitedUser{T: t, tokens: map[string]string{}}
	port, err := net.Listen("tcp", "127.0.0.1:0")
	l.must(err)
	c := config.Default()
	l.address = port.Addr().String()
	c.Client, c.Durability = l.address, "memory"
	c.Peer, err = processes.FreeAddress()
	l.must(err)
	resolved, err := c.Resolve()
	l.must(err)
	resolved.Node.Logger = slog.New(slog.DiscardHandler)
	resolved.Auth.BcryptCost = auth.BcryptCostMin
	s, err := Start(t.Context(), resolved, on(port))
	l.must(err)
	t.Cleanup(func() { l.must(s.Stop(context.Background())) })
	l.ledger = s.node.Ledger()
	users, ctx := s.clients.users, auth.AsNode(t.Context())
	hash, err := users.HashPassword(ctx, "p")
	l.must(err)
	l.must(users.Change(ctx, users.WithShare(auth.All(
		auth.AddUser("root", hash), auth.GrantRole("root", "root"),
		auth.AddUser("ann", hash), auth.GrantRole("ann", "root"), auth.Enable(auth.NewTokenKey()),
	), "ann", share)))
	for _, name := range []string{"root", "ann"} {
		l.tokens[name], err = users.SignIn(ctx, name, "p")
		l.must(err)
	}
	return l
}

func (l limitedUser) dial(user string) (context.Context, *grpc.ClientConn) {
	conn, err := grpc.NewClient(l.address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	l.must(err)
	l.Cleanup(func() { _ = conn.Close() })
	return metadata.AppendToOutgoingContext(l.Context(), "token", l.tokens[user]), conn
}

var protocols = []string{"grpc", "gateway", "http"}

// put puts a key over a new connection.
func (l limitedUser) put(protocol, user string) error {
	method, path := "PUT", "/v1/kv/a"
	switch protocol {
	case "grpc":
		ctx, conn := l.dial(user)
		defer conn.Close()
		_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("a")})
		return err
	case "gateway":
		method, path = "POST", "/v3/kv/put"
	}
	body := strings.NewReader(`{"key":"YQ=="}`)
	req, err := http.NewRequestWithContext(l.Context(), method, "http://"+l.address+path, body)
	l.must(err)
	req.Header.Set("Authorization", "Bearer "+l.tokens[user])
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	l.must(err)
	defer resp.Body.Close()
	if text, _ := io.ReadAll(resp.Body); resp.StatusCode >= 300 {
		return fmt.Errorf("%s: %s", resp.Status, text)
	}
	return nil
}

// refusesOnlyAnn checks that her puts fail by each protocol, and root's don't.
func (l limitedUser) refusesOnlyAnn(text string) {
	for _, protocol := range protocols {
		if err := l.put(protocol, "ann"); !strings.Contains(fmt.Sprint(err), text) {
			l.Errorf("%s: %v", protocol, err)
		}
		l.must(l.put(protocol, "root"))
	}
}

// await waits until the server has noticed that something was closed.
func (l limitedUser) await(ok func() bool) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for began := time.Now(); !ok(); <-tick.C {
		if time.Since(began) > time.Minute {
			l.Fatal("it is still refused")
		}
	}
}

func TestShareLimitsRequests(t *testing.T) {
	t.Parallel()
	l := newLimitedUser(t, kv.Share{RequestsPerSecond: 4})
	began := time.Now()
	for i := range 6 {
		l.must(l.put(protocols[i%3], "ann"))
	}
	if took := time.Since(began); took < time.Second/2 {
		t.Errorf("six requests take %v", took)
	}
}

func TestShareLimitsBytes(t *testing.T) {
	t.Parallel()
	l := newLimitedUser(t, kv.Share{BytesPerSecond: 100})
	ctx, conn := l.dial("root")
	large := &pb.PutRequest{Key: []byte("a"), Value: make([]byte, 1<<20)}
	_, err := pb.NewKVClient(conn).Put(ctx, large)
	l.must(err)
	ctx, conn = l.dial("ann")
	_, err = pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: large.Key})
	l.must(err)
	l.refusesOnlyAnn("too many requests")
}

func TestShareLimitsConnections(t *testing.T) {
	t.Parallel()
	l := newLimitedUser(t, kv.Share{Connections: 1})
	ctx, conn := l.dial("ann")
	_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("a")})
	l.must(err)
	l.refusesOnlyAnn("is limited to 1 connections")
	l.must(conn.Close())
	for i := range 4 {
		l.await(func() bool { return l.put(protocols[i%3], "ann") == nil })
	}
}

func TestShareLimitsWatches(t *testing.T) {
	t.Parallel()
	l := newLimitedUser(t, kv.Share{Watches: 1})
	open := func(user string) (pb.Watch_WatchClient, io.Closer) {
		ctx, conn := l.dial(user)
		stream, err := pb.NewWatchClient(conn).Watch(ctx)
		l.must(err)
		return stream, conn
	}
	refusal := func(stream pb.Watch_WatchClient, req *pb.WatchRequest) string {
		l.must(stream.Send(req))
		resp, err := stream.Recv()
		l.must(err)
		return resp.CancelReason
	}
	create := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte("a")},
	}}
	cancel := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{
		CancelRequest: &pb.WatchCancelRequest{},
	}}
	first, _ := open("ann")
	second, conn := open("ann")
	roots, _ := open("root")
	got := [...]string{
		refusal(first, create), refusal(second, create), refusal(roots, create),
		refusal(first, cancel), refusal(second, create),
	}
	if got != [5]string{1: `too many requests: user "ann" is limited to 1 watches`} {
		t.Errorf("%q", got)
	}
	l.must(conn.Close())
	l.await(func() bool { return refusal(first, create) == "" })
}

// A watch that pauses for its caller's rate goes on, and misses nothing.
func TestShareSlowsEvents(t *testing.T) {
	t.Parallel()
	l := newLimitedUser(t, kv.Share{BytesPerSecond: 1 << 20})
	ctx, conn := l.dial("ann")
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	l.must(err)
	l.must(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte("a")},
	}}))
	_, err = stream.Recv()
	l.must(err)
	ctx, conn = l.dial("root")
	began := time.Now()
	for _, bytes := range []int{5 << 18, 1, 2} {
		put := &pb.PutRequest{Key: []byte("a"), Value: make([]byte, bytes)}
		_, err := pb.NewKVClient(conn).Put(ctx, put)
		l.must(err)
		resp, err := stream.Recv()
		if l.must(err); len(resp.Events[0].Kv.Value) != bytes {
			t.Fatalf("the event of %d bytes is missing", bytes)
		}
	}
	if took := time.Since(began); took < time.Second/4 {
		t.Errorf("they take %v", took)
	}
}
