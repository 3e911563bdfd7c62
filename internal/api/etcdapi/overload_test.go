package etcdapi_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// slowStore runs a limited number of transactions a second, one after the other. A
// transaction that waits for longer than patience fails.
type slowStore struct {
	*kvfake.Store
	perSecond int
	patience  time.Duration

	mu   sync.Mutex
	free time.Time // when the next can begin
}

func (s *slowStore) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	s.mu.Lock()
	now := time.Now()
	s.free = now.Add(max(0, s.free.Sub(now)) + time.Second/time.Duration(s.perSecond))
	wait := s.free.Sub(now)
	s.mu.Unlock()
	if wait > s.patience {
		advance(s.patience)
		return kv.TxnResponse{}, kv.ErrTimeout
	}
	advance(wait)
	return s.Store.Txn(ctx, req)
}

// advance lets the virtual time of a test pass.
func advance(d time.Duration) { <-time.After(d) }

// flood has the results of puts that were sent at a fixed rate.
type flood struct {
	client pb.KVClient
	asking sync.WaitGroup
	mu     sync.Mutex
	// served and refused are the times until the answers.
	served, refused []time.Duration
	failed          []error
}

// run starts perSecond puts a second for a while, and waits for all.
func (f *flood) run(ctx context.Context, perSecond int, length time.Duration) {
	f.served, f.refused, f.failed = nil, nil, nil
	const pause = 10 * time.Millisecond
	for range length / pause {
		for range perSecond * int(pause) / int(time.Second) {
			f.asking.Go(func() { f.put(ctx) })
		}
		advance(pause)
	}
	f.asking.Wait()
	slices.Sort(f.served)
	slices.Sort(f.refused)
}

func (f *flood) put(ctx context.Context) {
	began := time.Now()
	_, err := f.client.Put(ctx, &pb.PutRequest{Key: []byte("k"), Value: []byte("v")})
	took := time.Since(began)
	f.mu.Lock()
	defer f.mu.Unlock()
	switch st := status.Convert(err); {
	case err == nil:
		f.served = append(f.served, took)
	case st.Code() == codes.Unavailable &&
		strings.HasSuffix(st.Message(), "etcdserver: too many requests"):
		f.refused = append(f.refused, took)
	default:
		f.failed = append(f.failed, err)
	}
}

// last returns the highest of sorted times, 0 if there is none.
func last(sorted []time.Duration) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[len(sorted)-1]
}

// keepRenewing renews lease 1 every 100 ms until ctx ends, and returns the longest wait
// for an answer.
func keepRenewing(ctx context.Context, t *testing.T, conn *grpc.ClientConn) time.Duration {
	stream := keepAlive(t, t.Context(), conn)
	longest := time.Duration(0)
	for ctx.Err() == nil {
		began := time.Now()
		renew(t, stream)
		longest = max(longest, time.Since(began))
		advance(100 * time.Millisecond)
	}
	if err := stream.CloseSend(); err != nil {
		t.Error(err)
	}
	if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
		t.Error(err)
	}
	return longest
}

// TestOverload: at ten times the store's capacity, puts finish within about half a
// second or are refused at once. The store stays busy, leases are renewed, and
// afterwards no put is refused.
func TestOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const capacity = 3000
		seconds, times := 2, 10
		if !suite.Long() {
			seconds, times = 1, 3
		}
		fake := &slowStore{
			Store: kvfake.New(), perSecond: capacity, patience: 5 * time.Second,
		}
		conn := serve(t, etcdapi.Options{Store: fake, Maintainer: fake.Store})
		f := &flood{client: pb.NewKVClient(conn)}
		grant := &pb.LeaseGrantRequest{ID: 1, TTL: 10}
		if _, err := pb.NewLeaseClient(conn).LeaseGrant(t.Context(), grant); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		longest := make(chan time.Duration)
		go func() { longest <- keepRenewing(ctx, t, conn) }()

		f.run(t.Context(), capacity/2, time.Second/2)
		if len(f.refused)+len(f.failed) > 0 || last(f.served) > 10*time.Millisecond {
			t.Errorf("half the load: %d refused, %v; the last took %v",
				len(f.refused), f.failed, last(f.served))
		}
		f.run(t.Context(), times*capacity, time.Duration(seconds)*time.Second)
		if len(f.failed) > 0 {
			t.Errorf("%d failed: %v", len(f.failed), f.failed[0])
		}
		const burst = 5000 * time.Second / capacity // the first puts are all admitted
		median := f.served[len(f.served)/2]
		if median > 1200*time.Millisecond || last(f.served) > burst {
			t.Errorf("puts took %v, up to %v", median, last(f.served))
		}
		if last(f.refused) > time.Millisecond {
			t.Errorf("refusals took up to %v", last(f.refused))
		}
		if len(f.served) < seconds*capacity {
			t.Errorf("%d puts were served in %d s", len(f.served), seconds)
		}
		f.run(t.Context(), capacity/2, time.Second/2)
		if len(f.refused)+len(f.failed) > 0 || last(f.served) > 10*time.Millisecond {
			t.Errorf("afterwards: %d refused, %v; the last took %v",
				len(f.refused), f.failed, last(f.served))
		}
		stop()
		if took := <-longest; took > 10*time.Millisecond {
			t.Errorf("a renewal took %v", took)
		}
	})
}

// TestUnreadLongRangeCountsAsAPage: a long range has reserved its memory, so the port does not
// refuse the reads of others for it. It does count the bytes beyond the estimate.
func TestUnreadLongRangeCountsAsAPage(t *testing.T) {
	for _, c := range []struct {
		memory         int64
		small, wantMiB int
	}{{1 << 30, 0, 4}, {0, 0, 6}, {1 << 30, 80, 9}} {
		synctest.Test(t, func(t *testing.T) {
			store, registry := kvfake.New(), prometheus.NewRegistry()
			for i := range c.small + 6 {
				put := kv.PutRequest{Key: []byte{'a', byte(i)}, Value: make([]byte, 1<<20)}
				if i < c.small {
					put.Value = put.Value[:64<<10]
				}
				if _, err := kv.Put(t.Context(), store, put); err != nil {
					t.Fatal(err)
				}
			}
			conn := serve(t, etcdapi.Options{
				Store: store, Maintainer: store, Registry: registry,
				Ledger: etcdapi.LedgerOf(c.memory),
			})
			call, err := conn.NewStream(t.Context(), &grpc.StreamDesc{}, pb.KV_Range_FullMethodName)
			if err != nil {
				t.Fatal(err)
			}
			err = call.SendMsg(&pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("b")})
			if synctest.Wait(); err != nil {
				t.Fatal(err)
			}
			if got := admittedBytes(t, registry) >> 20; got != c.wantMiB {
				t.Errorf("%+v: the port counts %d MiB", c, got)
			}
			err = call.RecvMsg(new(pb.RangeResponse))
			if synctest.Wait(); err != nil || admittedBytes(t, registry) != 0 {
				t.Errorf("once it is read: %v, %d bytes", err, admittedBytes(t, registry))
			}
		})
	}
}

func admittedBytes(t *testing.T, registry *prometheus.Registry) (sum int) {
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		if family.GetName() == "miruvor_admission_bytes" {
			for _, m := range family.GetMetric() {
				sum += int(m.GetGauge().GetValue())
			}
		}
	}
	return sum
}
