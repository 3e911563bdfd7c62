package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"math"
	random "math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"
)

// The clients in this file ask for what takes much memory, each on gRPC, /v1 and /v3.

const (
	longBytes = 1_000_000
	// A bulk has bulkKeys values of bulkValueBytes: a list of it takes several pages.
	bulkKeys, bulkValueBytes = 60, 250_000
	// A nested transaction has fanOut³ reads.
	fanOut = 24
	// A slow reader takes slowBytes each second.
	slowBytes = 64 << 10
)

// inTurns calls one of the functions after each pause of about interval, until ctx ends.
func inTurns(ctx context.Context, interval time.Duration, calls ...func()) {
	for i := random.N(len(calls)); pause(ctx, random.N(2*interval)); i++ {
		calls[i%len(calls)]()
	}
}

// call sends a unary request, and drops its answer.
func (c *client) call(ctx context.Context, method string, req any, opts ...grpc.CallOption) {
	opts = append(opts, grpc.MaxCallRecvMsgSize(math.MaxInt32))
	// Every answer begins with a header, which is all that this type has.
	_ = c.Invoke(c.signed(ctx), method, req, new(pb.CompactionResponse), opts...)
}

// open sends an HTTP request. It returns the body of the answer, which is empty after an error.
func (c *client) open(ctx context.Context, request, body string) io.ReadCloser {
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(ctx, method, "http://"+c.address+path,
		strings.NewReader(body))
	if err != nil {
		panic(err) // the requests are constants
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	resp, err := c.http.RoundTrip(req)
	if err != nil {
		return http.NoBody
	}
	return resp.Body
}

// callHTTP is call for HTTP. Its connection stays open.
func (c *client) callHTTP(ctx context.Context, request, body string) {
	answer := c.open(ctx, request, body)
	defer answer.Close()
	_, _ = io.Copy(io.Discard, answer)
}

func (c *client) readSlowly(ctx context.Context, request, body string) {
	answer := c.open(ctx, request, body)
	defer answer.Close()
	for pause(ctx, time.Second) {
		if _, err := io.CopyN(io.Discard, answer, slowBytes); err != nil {
			return
		}
	}
}

func encoded(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

// The range of the bulk, in the three forms.
var (
	bulkStart, bulkEnd = []byte("bulk/"), []byte("bulk0")
	bulkJSON           = fmt.Sprintf(`"key":%q,"range_end":%q`, encoded("bulk/"), encoded("bulk0"))
)

const bulkQuery = "?prefix=bulk/"

// putBulk repeats each put until it succeeds, or ctx ends.
func putBulk(ctx context.Context, c *client) {
	for i := 0; i < bulkKeys && ctx.Err() == nil; {
		put := &pb.PutRequest{Key: fmt.Append(nil, "bulk/", i), Value: []byte(value(bulkValueBytes))}
		if _, err := pb.NewKVClient(c).Put(c.signed(ctx), put); err == nil {
			i++
		} else {
			pause(ctx, time.Second/2)
		}
	}
}

func listBulk(ctx context.Context, c *client) {
	all := &pb.RangeRequest{Key: bulkStart, RangeEnd: bulkEnd}
	read := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: all}}
	inTurns(ctx, 4*time.Second,
		func() { c.call(ctx, pb.KV_Range_FullMethodName, all) },
		func() { c.callHTTP(ctx, "GET /v1/kv"+bulkQuery, "") },
		func() { c.callHTTP(ctx, "POST /v3/kv/range", "{"+bulkJSON+"}") },
		func() {
			c.call(ctx, pb.KV_Txn_FullMethodName, &pb.TxnRequest{Success: []*pb.RequestOp{read}})
		},
		func() { c.ask(ctx, pb.KV_Range_FullMethodName, false, all) },
		func() { c.readSlowly(ctx, "GET /v1/kv"+bulkQuery, "") },
		func() { c.readSlowly(ctx, "POST /v3/kv/range", "{"+bulkJSON+"}") },
	)
}

// nested returns a transaction of fanOut³ reads, as a message and for /v1 and /v3.
var nested = sync.OnceValue(func() (t struct {
	message *pb.TxnRequest
	v1, v3  string
},
) {
	op := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{
		RequestRange: &pb.RangeRequest{Key: []byte("0")},
	}}
	v1, v3 := `{"get":{"key":"0"}}`, `{"request_range":{"key":"MA=="}}`
	for range 3 {
		t.message = new(pb.TxnRequest)
		for range fanOut {
			t.message.Success = append(t.message.Success, op)
		}
		t.v1 = `{"then":[` + strings.Repeat(v1+",", fanOut-1) + v1 + "]}"
		t.v3 = `{"success":[` + strings.Repeat(v3+",", fanOut-1) + v3 + "]}"
		op = &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: t.message}}
		v1, v3 = `{"txn":`+t.v1+"}", `{"request_txn":`+t.v3+"}"
	}
	return t
})

func transact(ctx context.Context, c *client) {
	puts := new(pb.TxnRequest)
	for i := range 128 {
		puts.Success = append(puts.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{
			RequestPut: &pb.PutRequest{Key: fmt.Append(nil, i), Value: []byte("v"), PrevKv: true},
		}})
	}
	const method = pb.KV_Txn_FullMethodName
	inTurns(ctx, 4*time.Second,
		func() { c.call(ctx, method, puts) },
		func() { c.call(ctx, method, nested().message) },
		func() { c.callHTTP(ctx, "POST /v1/txn", nested().v1) },
		func() { c.call(ctx, method, nested().message, grpc.UseCompressor(gzip.Name)) },
		func() { c.callHTTP(ctx, "POST /v3/kv/txn", nested().v3) },
		func() { c.ask(ctx, method, false, nested().message) },
	)
}

// burstCalls is how many calls of a client begin at the same moment.
const burstCalls = 30

// putLeased gives lease 1 many keys and an election, beside the bulk.
func putLeased(ctx context.Context, c *client) {
	putBulk(ctx, c)
	c.call(ctx, pb.Lease_LeaseGrant_FullMethodName, &pb.LeaseGrantRequest{ID: 1, TTL: 100_000})
	c.callHTTP(ctx, "POST /v3/election/campaign",
		`{"name":"ZQ==","lease":1,"value":"`+encoded(value(longBytes))+`"}`)
	for i := range 160 {
		puts := new(pb.TxnRequest)
		for j := range 128 {
			puts.Success = append(puts.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{
				RequestPut: &pb.PutRequest{Key: fmt.Appendf(nil, "%097d%03d", i, j), Lease: 1},
			}})
		}
		c.call(ctx, pb.KV_Txn_FullMethodName, puts)
	}
}

// amplify sends short requests that need much memory, in bursts on a new connection.
func amplify(ctx context.Context, c *client) {
	gets, keeps := new(pb.TxnRequest), new(pb.TxnRequest)
	for i := range 30 {
		key := fmt.Append(nil, "bulk/", i)
		gets.Success = append(gets.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{
			RequestRange: &pb.RangeRequest{Key: key},
		}})
		keeps.Success = append(keeps.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{
			RequestPut: &pb.PutRequest{Key: key, IgnoreValue: true},
		}})
	}
	burst := func(call func()) func() {
		return func() {
			var calls sync.WaitGroup
			for range burstCalls {
				calls.Go(call)
			}
			calls.Wait()
		}
	}
	longWatch := watchOf(&pb.WatchCreateRequest{Key: make([]byte, longBytes)})
	inTurns(ctx, 10*time.Second,
		burst(func() { c.call(ctx, pb.KV_Txn_FullMethodName, gets) }),
		func() { c.call(ctx, pb.KV_Txn_FullMethodName, keeps) },
		burst(func() { c.callHTTP(ctx, "GET /v1/leases/1?keys", "") }),
		burst(func() { c.callHTTP(ctx, "GET /v1/history?key=bulk/0", "") }),
		burst(func() {
			stream, err := pb.NewWatchClient(c).Watch(c.signed(ctx), grpc.UseCompressor(gzip.Name))
			if err == nil {
				_ = stream.Send(longWatch)
			}
		}),
		burst(func() { c.readSlowly(ctx, "GET /v1/folders?limit=1000", "") }),
		burst(func() { c.readSlowly(ctx, "POST /v3/election/observe", `{"name":"ZQ=="}`) }),
		burst(func() { c.leaveHeaderUnfinished(ctx) }),
	)
}

func (c *client) leaveHeaderUnfinished(ctx context.Context) {
	conn, err := net.Dial("tcp", c.address)
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	_, _ = io.WriteString(conn, "GET /v1/kv/a HTTP/1.1\r\nCookie: "+strings.Repeat("c", 500_000))
	_, _ = io.Copy(io.Discard, conn)
}

// longPuts returns calls that each put a long value.
func (c *client) longPuts(ctx context.Context) []func() {
	const method = pb.KV_Put_FullMethodName
	put := func(v []byte) *pb.PutRequest { return &pb.PutRequest{Key: []byte("long"), Value: v} }
	return []func(){
		func() { c.call(ctx, method, put([]byte(value(longBytes)))) },
		func() { c.call(ctx, method, put(make([]byte, longBytes)), grpc.UseCompressor(gzip.Name)) },
		func() { c.callHTTP(ctx, "PUT /v1/kv/long", value(longBytes)) },
		func() {
			c.callHTTP(ctx, "POST /v3/kv/put",
				`{"key":"bG9uZw==","value":"`+encoded(value(longBytes))+`"}`)
		},
	}
}

// putInBursts sends its puts at the same moments as the other clients of its kind.
func putInBursts(ctx context.Context, c *client) {
	const interval = 15 * time.Second
	puts := c.longPuts(ctx)
	for pause(ctx, time.Until(time.Now().Truncate(interval).Add(interval))) {
		puts[random.N(len(puts))]()
	}
}

// sendOnceAndIdle leaves a connection or a stream open that has had a long message. Its keys are
// long, since values would mostly load the disk.
func sendOnceAndIdle(ctx context.Context, c *client) {
	pause(ctx, random.N(lifeMin))
	switch key := strings.Repeat("k", longBytes); random.N(4) {
	case 0:
		c.call(ctx, pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: []byte(key)})
	case 1:
		c.ask(ctx, pb.Watch_Watch_FullMethodName, true,
			watchOf(&pb.WatchCreateRequest{Key: []byte(key)}))
	case 2:
		c.callHTTP(ctx, "POST /v1/txn", `{"then":[{"get":{"key":"`+key+`"}}]}`)
	case 3:
		c.callHTTP(ctx, "POST /v3/kv/range", `{"key":"`+key+`"}`)
	}
}

func watchOf(create *pb.WatchCreateRequest) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
}

// putAndDeleteBulk makes the events for watchDeletes.
func putAndDeleteBulk(ctx context.Context, c *client) {
	all := &pb.DeleteRangeRequest{Key: bulkStart, RangeEnd: bulkEnd}
	deletes := []func(){
		func() { c.call(ctx, pb.KV_DeleteRange_FullMethodName, all) },
		func() { c.callHTTP(ctx, "DELETE /v1/kv"+bulkQuery, "") },
		func() { c.callHTTP(ctx, "POST /v3/kv/deleterange", "{"+bulkJSON+"}") },
	}
	for i := 0; pause(ctx, 10*time.Second); i++ {
		putBulk(ctx, c)
		deletes[i%len(deletes)]()
	}
}

// watchDeletes asks for previous values. It reads them at once, slowly or never.
func watchDeletes(ctx context.Context, c *client) {
	watch := watchOf(&pb.WatchCreateRequest{Key: bulkStart, RangeEnd: bulkEnd, PrevKv: true})
	v1, v3 := "GET /v1/watch"+bulkQuery+"&prev", `{"create_request":{`+bulkJSON+`,"prev_kv":true}}`
	inTurns(ctx, time.Second,
		func() {
			c.ask(ctx, pb.Watch_Watch_FullMethodName, true, watch)
			<-ctx.Done()
		},
		func() {
			stream, err := pb.NewWatchClient(c).Watch(c.signed(ctx),
				grpc.MaxCallRecvMsgSize(math.MaxInt32))
			if err == nil {
				err = stream.Send(watch)
			}
			for err == nil {
				_, err = stream.Recv()
			}
		},
		func() { c.callHTTP(ctx, v1, "") },
		func() { c.readSlowly(ctx, v1, "") },
		func() { c.callHTTP(ctx, "POST /v3/watch", v3) },
		func() { c.readSlowly(ctx, "POST /v3/watch", v3) },
	)
}
