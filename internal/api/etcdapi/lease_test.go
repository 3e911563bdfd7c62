package etcdapi_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// TestKeptAlive: a lease lives while it is renewed. When it expires, its keys are
// deleted at one revision.
func TestKeptAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := kvfake.New()
		conn := serve(t, etcdapi.Options{Store: fake, Maintainer: fake})
		client, leases := pb.NewKVClient(conn), pb.NewLeaseClient(conn)
		grant := &pb.LeaseGrantRequest{ID: 1, TTL: 10}
		if _, err := leases.LeaseGrant(t.Context(), grant); err != nil {
			t.Fatal(err)
		}
		for _, key := range []string{"a", "b", "c"} {
			put := &pb.PutRequest{Key: []byte(key), Lease: 1}
			if _, err := client.Put(t.Context(), put); err != nil {
				t.Fatal(err)
			}
		}
		all := &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z"), CountOnly: true}
		stream := keepAlive(t, t.Context(), conn)
		for range 20 {
			time.Sleep(9 * time.Second)
			renew(t, stream)
		}
		for _, want := range []struct {
			after time.Duration
			keys  int64
			rev   int64
		}{{9 * time.Second, 3, 4}, {2 * time.Second, 0, 5}} {
			time.Sleep(want.after)
			got, err := client.Range(t.Context(), all)
			if err != nil || got.Count != want.keys || got.Header.Revision != want.rev {
				t.Errorf("%v later: %v, %v", want.after, got, err)
			}
		}
		if err := stream.CloseSend(); err != nil {
			t.Error(err)
		}
	})
}

// leaderless is a store that can renew nothing.
type leaderless struct{ *kvfake.Store }

func (leaderless) LeaseKeepAlive(context.Context, kv.LeaseID) (kv.Lease, error) {
	return kv.Lease{}, fmt.Errorf("%w: in a test", kv.ErrNoLeader)
}

// TestNotRenewed: if a lease can't be renewed, the stream ends, so that the client goes
// to another node.
func TestNotRenewed(t *testing.T) {
	fake := kvfake.New()
	conn := serve(t, etcdapi.Options{Store: leaderless{fake}, Maintainer: fake})
	stream, err := pb.NewLeaseClient(conn).LeaseKeepAlive(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: 1}); err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); !errors.Is(rpctypes.Error(err), rpctypes.ErrNoLeader) {
		t.Errorf("the stream ended with %v", err)
	}
}

// slowLeases renews slowly, the more the lower the lease's id.
type slowLeases struct{ *kvfake.Store }

func (s slowLeases) LeaseKeepAlive(ctx context.Context, id kv.LeaseID) (kv.Lease, error) {
	advance(time.Second - time.Duration(id)*time.Millisecond)
	return s.Store.LeaseKeepAlive(ctx, id)
}

// TestRenewedSideBySide: leases are renewed in parallel, with responses in the order of
// the requests.
func TestRenewedSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := kvfake.New()
		conn := serve(t, etcdapi.Options{Store: slowLeases{fake}, Maintainer: fake})
		leases := pb.NewLeaseClient(conn)
		const count = 100
		for id := range int64(count) {
			grant := &pb.LeaseGrantRequest{ID: id + 1, TTL: 10}
			if _, err := leases.LeaseGrant(t.Context(), grant); err != nil {
				t.Fatal(err)
			}
		}
		stream := keepAlive(t, t.Context(), conn)
		began := time.Now()
		for id := range int64(count) {
			if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: id + 1}); err != nil {
				t.Fatal(err)
			}
		}
		if err := stream.CloseSend(); err != nil {
			t.Fatal(err)
		}
		for id := range int64(count) {
			answer, err := stream.Recv()
			if err != nil || answer.ID != id+1 || answer.TTL != 10 {
				t.Fatalf("lease %d: %v, %v", id+1, answer, err)
			}
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("it took %v", took)
		}
		if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
			t.Errorf("after the last: %v", err)
		}
	})
}

// endingLease takes a minute to answer for the lease 1.
type endingLease struct{ *kvfake.Store }

func (s endingLease) LeaseKeepAlive(ctx context.Context, id kv.LeaseID) (kv.Lease, error) {
	if id == 1 {
		advance(time.Minute)
	}
	return s.Store.LeaseKeepAlive(ctx, id)
}

// A client that gets no answer for a lease gives it up, so no other lease may delay that.
func TestSlowRenewalIsOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := kvfake.New()
		conn := serve(t, etcdapi.Options{Store: endingLease{fake}, Maintainer: fake})
		stream := keepAlive(t, t.Context(), conn)
		for id := range int64(3) {
			if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: id + 1}); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		for _, id := range []int64{2, 3, 1} {
			answer, err := stream.Recv()
			if err != nil || id != 1 && (answer.ID == 1 || time.Since(began) > time.Second) {
				t.Fatalf("lease %d after %v: %v, %v", id, time.Since(began), answer, err)
			}
		}
	})
}

// endingLeases has thousands of leases that take a minute to end: those from 2 on. Its linearizable
// reads hang, as if the first shard were down.
type endingLeases struct {
	*kvfake.Store
	asked *atomic.Int64
}

func (s endingLeases) LeaseKeepAlive(ctx context.Context, id kv.LeaseID) (kv.Lease, error) {
	if id >= 2 && s.asked.Add(1) <= 3000 {
		advance(time.Minute)
	}
	return s.Store.LeaseKeepAlive(ctx, id)
}

func (s endingLeases) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	if !req.Serializable {
		<-ctx.Done()
		return kv.RangeResponse{}, kv.ErrTimeout
	}
	return s.Store.Range(ctx, req)
}

// A client repeats the requests for leases that are ending. Its living lease is still renewed in
// time, and in the end each request has its answer.
func TestEndingLeasesHoldUpNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ending, rounds = 3000, 8
		store := endingLeases{kvfake.New(), new(atomic.Int64)}
		conn := serve(t, etcdapi.Options{Store: store, Maintainer: store.Store})
		_, err := store.LeaseGrant(t.Context(), kv.LeaseGrantRequest{ID: 1, TTL: 3})
		if err != nil {
			t.Fatal(err)
		}
		stream := keepAlive(t, t.Context(), conn)
		for range rounds {
			began := time.Now()
			for id := int64(ending + 1); id >= 1; id-- {
				if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: id}); err != nil {
					t.Fatal(err)
				}
			}
			answer, err := stream.Recv()
			if took := time.Since(began); err != nil || answer.TTL != 3 || took > 2*time.Second {
				t.Fatalf("after %v: %v, %v", took, answer, err)
			}
			advance(time.Second)
		}
		for range ending * rounds {
			if answer, err := stream.Recv(); err != nil || answer.TTL != 0 {
				t.Fatalf("an ended lease: %v, %v", answer, err)
			}
		}
		if asked := store.asked.Load(); asked != 2*ending {
			t.Errorf("%d renewals of %d ending leases", asked, ending)
		}
	})
}

// Renewals do not pile up for a client that reads no answers.
func TestUnreadAnswersStopRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := kvfake.New()
		conn := serve(t, etcdapi.Options{Store: fake, Maintainer: fake})
		stream, before := keepAlive(t, t.Context(), conn), runtime.NumGoroutine()
		go func() {
			for stream.Send(&pb.LeaseKeepAliveRequest{ID: 1}) == nil {
			}
		}()
		advance(10 * time.Second)
		if more := runtime.NumGoroutine() - before; more > 2000 {
			t.Errorf("%d goroutines more", more)
		}
	})
}
