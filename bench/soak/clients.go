package main

import (
	"context"
	"crypto/rand"
	"fmt"
	random "math/rand/v2"
	"net"
	"net/http"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
)

// behavior is a kind of bad client. None of them looks at errors.
type behavior struct {
	tenant  string
	clients int
	// limits are flags of miruvor tenant set.
	limits string
	// prepare, unless nil, runs once beside the clients.
	prepare func(ctx context.Context, c *client)
	// run is one life of a client. What it leaves open stays so until ctx ends.
	run func(ctx context.Context, c *client)
}

var behaviors = []behavior{
	{tenant: "watchers", clients: 300, prepare: changeData, run: watchAndStall},
	{tenant: "listers", clients: 50, prepare: changeData, run: listAndStall},
	{tenant: "passwords", clients: 300, run: retryOldPassword},
	{tenant: "connections", clients: 300, limits: "--connections 10", run: signInAndIdle},
	{tenant: "leases", clients: 2, limits: "--quota 200KiB", run: leakLeases},
	{tenant: "flood", clients: 1, run: floodInBursts},
	{tenant: "lists", clients: 16, prepare: putBulk, run: listBulk},
	{tenant: "transactions", clients: 16, run: transact},
	{tenant: "puts", clients: 60, run: putInBursts},
	{tenant: "deletes", clients: 12, prepare: putAndDeleteBulk, run: watchDeletes},
	{tenant: "amplifiers", clients: 4, prepare: putLeased, run: amplify},
	{tenant: "idlers", clients: 300, run: sendOnceAndIdle},
}

const (
	// A client lives for lifeMin to three times that, and is then replaced.
	lifeMin = 30 * time.Second
	keys    = 20
)

type client struct {
	*grpc.ClientConn
	http                   *http.Transport
	address, tenant, token string
}

func value(bytes int) string {
	b := make([]byte, bytes)
	_, _ = rand.Read(b) // it never fails
	return string(b)
}

// signIn returns a token of a tenant's user.
func (s *soak) signIn(ctx context.Context, tenant string) (string, error) {
	c := client{address: s.cluster.Endpoints[0]}
	defer c.dial()()
	signed, err := pb.NewAuthClient(c).Authenticate(ctx,
		&pb.AuthenticateRequest{Name: tenant, Password: tenant})
	return signed.GetToken(), err
}

// changeData gives a tenant values from 100 B to 1 MB, which keep changing.
func changeData(ctx context.Context, c *client) {
	sizes := []int{100, 1000, 10_000, 100_000, 1_000_000}
	for i := 0; i < keys || pause(ctx, time.Second/2); i++ {
		c.call(ctx, pb.KV_Put_FullMethodName, &pb.PutRequest{
			Key: fmt.Append(nil, "k/", i%keys), Value: []byte(value(sizes[i%len(sizes)])),
		})
	}
}

func (s *soak) startBad(ctx context.Context, b behavior, token string) {
	if b.prepare != nil {
		c := client{address: s.cluster.Endpoints[0], tenant: b.tenant, token: token}
		s.clients.Go(func() {
			defer c.dial()()
			b.prepare(ctx, &c)
		})
	}
	for i := range b.clients * s.scale {
		c := client{
			address: s.cluster.Endpoints[[...]int{0, 1, 0, 2}[i%4]], tenant: b.tenant,
			token: token,
		}
		s.clients.Go(func() {
			for pause(ctx, random.N(5*time.Second)) {
				c.live(ctx, b)
			}
		})
	}
}

// dial gives the client new connections, until hangUp.
func (c *client) dial() (hangUp func()) {
	var err error
	c.ClientConn, err = grpc.NewClient(c.address, grpc.WithStaticStreamWindowSize(64<<10),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		panic(err) // it checks only the options
	}
	c.http = new(http.Transport)
	return func() {
		_ = c.Close()
		c.http.CloseIdleConnections()
	}
}

func (c *client) live(ctx context.Context, b behavior) {
	defer c.dial()()
	ctx, cancel := context.WithCancel(ctx) // a deadline would tell the server when to give up
	defer time.AfterFunc(lifeMin+random.N(2*lifeMin), cancel).Stop()
	defer cancel()
	b.run(ctx, c)
	<-ctx.Done()
}

func (c *client) signed(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "token", c.token)
}

// ask sends a request, and reads no answer.
func (c *client) ask(ctx context.Context, method string, isStream bool, req any) {
	desc := &grpc.StreamDesc{ClientStreams: isStream, ServerStreams: isStream}
	if stream, err := c.NewStream(c.signed(ctx), desc, method); err == nil {
		_ = stream.SendMsg(req)
	}
}

// askHTTP is ask on a connection of its own.
func (c *client) askHTTP(ctx context.Context, request, body string) {
	if conn, err := net.Dial("tcp", c.address); err == nil {
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\n"+
			"Content-Length: %d\r\n\r\n%s", request, c.address, c.token, len(body), body)
	}
}

func watchAndStall(ctx context.Context, c *client) {
	now, _ := pb.NewKVClient(c).Range(c.signed(ctx), &pb.RangeRequest{Key: []byte("none")})
	for range 10 {
		c.ask(ctx, pb.Watch_Watch_FullMethodName, true, watchOf(&pb.WatchCreateRequest{
			Key: []byte("k/"), RangeEnd: []byte("k0"),
			StartRevision: max(now.GetHeader().GetRevision()-random.Int64N(keys), 1),
		}))
	}
	c.askHTTP(ctx, "GET /v1/watch?prefix=k/", "")
}

func listAndStall(ctx context.Context, c *client) {
	for _, end := range []string{"", "k/5", "k/5", "k0"} {
		c.ask(ctx, pb.KV_Range_FullMethodName, false,
			&pb.RangeRequest{Key: []byte("k/14"), RangeEnd: []byte(end)})
	}
	c.ask(ctx, pb.Maintenance_Snapshot_FullMethodName, false, &pb.SnapshotRequest{})
	c.askHTTP(ctx, "GET /v1/kv?prefix=k/", "")
	c.askHTTP(ctx, "POST /v3/kv/range", `{"key":"ay8=","range_end":"azA="}`)
}

func (c *client) signIn(ctx context.Context, password string) {
	_, _ = pb.NewAuthClient(c).Authenticate(ctx,
		&pb.AuthenticateRequest{Name: c.tenant, Password: password}, grpc.WaitForReady(true))
}

func retryOldPassword(ctx context.Context, c *client) {
	for ctx.Err() == nil {
		c.signIn(ctx, "old")
	}
}

func signInAndIdle(ctx context.Context, c *client) { c.signIn(ctx, c.tenant) }

func leakLeases(ctx context.Context, c *client) {
	for pause(ctx, 20*time.Millisecond) {
		_, _ = pb.NewLeaseClient(c).LeaseGrant(c.signed(ctx), &pb.LeaseGrantRequest{TTL: 1 << 25})
	}
}

func floodInBursts(ctx context.Context, c *client) {
	for pause(ctx, 3*time.Second) {
		var burst sync.WaitGroup
		for i := range 3000 {
			put := &pb.PutRequest{Key: fmt.Append(nil, i), Value: []byte(value(100))}
			burst.Go(func() { _, _ = pb.NewKVClient(c).Put(c.signed(ctx), put) })
		}
		burst.Wait()
	}
}
