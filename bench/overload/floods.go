package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"

	"github.com/miruvor/miruvor/internal/loadgen"
)

const (
	allFloods = "none,puts,large-puts,lists,watches,replays,events,grants,http,gateway"
	// listed has listedKeys keys of 1 KiB. watchedKey has watchers watches.
	listed     = loudUser + "/listed/"
	listedKeys = 1000
	watchedKey = loudUser + "/watched"
	watchers   = 1000
)

// flooder is the loud user's client of one node.
type flooder struct {
	*clientv3.Client
	// streams has no user, or it would sign in again for each stream.
	streams    *clientv3.Client
	http       *http.Client
	url, token string
	random     string
}

// flood is a call that clients repeat without a pause, also after a refusal.
type flood struct {
	clients int
	call    func(ctx context.Context, key string) error
	prepare func(context.Context) error
}

func (f *flooder) floods() map[string]flood {
	return map[string]flood{
		"none": {clients: 1, call: func(ctx context.Context, _ string) error {
			<-ctx.Done()
			return nil
		}},
		"puts":       {clients: 5000, call: f.put(256)},
		"large-puts": {clients: 200, call: f.put(len(f.random))},
		"lists":      {clients: 200, call: f.list, prepare: f.fill},
		"watches":    {clients: 1000, call: f.watchOnce},
		"replays":    {clients: 200, call: f.replay, prepare: f.fill},
		"events": {clients: 200, prepare: f.watchAll, call: func(ctx context.Context, _ string) error {
			return f.put(256)(ctx, watchedKey)
		}},
		"grants": {clients: 5000, call: func(ctx context.Context, _ string) error {
			_, err := f.Grant(ctx, 3600)
			return err
		}},
		"http": {clients: 1000, call: func(ctx context.Context, key string) error {
			return f.send(ctx, http.MethodPut, "/v1/kv/"+key, f.random[:256])
		}},
		"gateway": {clients: 1000, call: func(ctx context.Context, key string) error {
			body := fmt.Sprintf(`{"key":%q}`, base64.StdEncoding.EncodeToString([]byte(key)))
			return f.send(ctx, http.MethodPost, "/v3/kv/put", body)
		}},
	}
}

// runFlood prints a line when the flood begins, and its rates when it has ended.
func runFlood(ctx context.Context, o *options) error {
	client, err := connect(o.floodAt, o.user(loudUser))
	if err != nil {
		return err
	}
	defer client.Close()
	streams, err := connect(o.floodAt, "")
	if err != nil {
		return err
	}
	defer streams.Close()
	signedIn := &clientv3.AuthenticateResponse{}
	if o.neighbors != guests {
		signedIn, err = client.Authenticate(ctx, loudUser, loudUser)
	}
	if err = errors.Join(err, standBack()); err != nil {
		return err
	}
	random := make([]byte, 100<<10)
	_, _ = rand.Read(random) // it never fails
	f := &flooder{
		Client: client, http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000}},
		url: "http://" + o.floodAt, token: signedIn.Token, random: string(random), streams: streams,
	}
	chosen, ok := f.floods()[o.floods]
	if !ok {
		return fmt.Errorf("-floods: %q is none of %s", o.floods, allFloods)
	}
	if chosen.prepare != nil {
		if err := chosen.prepare(ctx); err != nil {
			return err
		}
	}
	fmt.Println("flooding")
	var served, refused atomic.Int64
	flooding, cancel := context.WithCancel(ctx)
	defer time.AfterFunc(o.length, cancel).Stop() // a deadline would shorten the waits at the node
	plan := loadgen.Plan{Clients: chosen.clients, Duration: o.length}
	err = plan.Run(ctx, func(_ context.Context, c loadgen.Call) error {
		switch err := chosen.call(flooding, fmt.Sprint(loudUser, "/", c.Number%10_000)); {
		case flooding.Err() != nil:
		case err == nil:
			served.Add(1)
		default:
			refused.Add(1)
		}
		return nil
	})
	seconds := o.length.Seconds()
	fmt.Printf("%.0f | %.0f\n", float64(served.Load())/seconds, float64(refused.Load())/seconds)
	return err
}

func (f *flooder) put(bytes int) func(context.Context, string) error {
	return func(ctx context.Context, key string) error {
		_, err := f.Put(ctx, key, f.random[:bytes])
		return err
	}
}

func (f *flooder) fill(ctx context.Context) (err error) {
	for i := 0; i < listedKeys && err == nil; i++ {
		err = f.put(1<<10)(ctx, fmt.Sprint(listed, i))
	}
	return err
}

func (f *flooder) list(ctx context.Context, _ string) error {
	_, err := f.Get(ctx, listed, clientv3.WithPrefix())
	return err
}

// watchOnce opens a stream with a watch, and closes it.
func (f *flooder) watchOnce(ctx context.Context, key string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	_, err := f.watch(ctx, &pb.WatchCreateRequest{Key: []byte(key)})
	return err
}

// replay watches the history of listed.
func (f *flooder) replay(ctx context.Context, _ string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := f.watch(ctx, &pb.WatchCreateRequest{
		Key: []byte(listed), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(listed)), StartRevision: 1,
	})
	for events := 0; events < listedKeys && err == nil; {
		var resp *pb.WatchResponse
		resp, err = stream.Recv()
		events += len(resp.GetEvents())
	}
	return err
}

func (f *flooder) watch(
	ctx context.Context, req *pb.WatchCreateRequest,
) (pb.Watch_WatchClient, error) {
	ctx = metadata.AppendToOutgoingContext(ctx, "token", f.token)
	stream, err := pb.NewWatchClient(f.streams.ActiveConnection()).Watch(ctx)
	if err == nil {
		err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: req,
		}})
	}
	if err == nil {
		_, err = stream.Recv()
	}
	return stream, err
}

// watchAll begins the watches of watchedKey, which are read until the client is closed.
func (f *flooder) watchAll(ctx context.Context) error {
	for range watchers {
		stream, err := f.watch(ctx, &pb.WatchCreateRequest{Key: []byte(watchedKey)})
		if err != nil {
			return err
		}
		go func() {
			for err == nil {
				_, err = stream.Recv()
			}
		}()
	}
	return nil
}

func (f *flooder) send(ctx context.Context, method, path, body string) error {
	req, err := http.NewRequestWithContext(ctx, method, f.url+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+f.token)
	resp, err := f.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err = io.Copy(io.Discard, resp.Body); resp.StatusCode >= http.StatusMultipleChoices {
		return errors.New(resp.Status)
	}
	return err
}
