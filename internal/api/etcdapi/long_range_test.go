package etcdapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// LedgerOf returns a ledger with memory for long ranges; 0 is no bound.
func LedgerOf(bytes int64) *admission.Ledger {
	l := admission.NewLedger(admission.Config{})
	l.SetSize(admission.LongAnswers, cmp.Or(bytes, admission.Unlimited))
	return l
}

// TestLongRangesWaitForMemory: two ranges of 10 pages don't fit at the same time. The
// second one waits until the first is sent, and fails if that takes too long. A range
// of a single page never waits.
func TestLongRangesWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &compactingStore{Store: kvfake.New()}
		for i := range 10 {
			put := kv.PutRequest{Key: fmt.Append(nil, "a", i), Value: make([]byte, 98)}
			if _, err := kv.Put(t.Context(), store, put); err != nil {
				t.Fatal(err)
			}
		}
		api := New(Options{Store: store, Maintainer: store, Ledger: LedgerOf(5000)})
		read := func(ctx context.Context, limit int) error {
			resp, err := api.readAll(ctx, &kv.RangeRequest{
				Range: kv.Range{Start: []byte("a")}, Limit: limit, WantCount: limit > 1,
			})
			if err == nil && len(resp.KVs) != limit {
				t.Errorf("%d keys, not %d", len(resp.KVs), limit)
			}
			return err
		}
		first, sent := context.WithCancel(t.Context())
		second, cancel := context.WithCancel(t.Context())
		defer cancel()
		begin := time.Now()
		if err := errors.Join(read(first, 10), read(t.Context(), 1)); err != nil {
			t.Fatal(err)
		}
		if err := read(second, 10); !errors.Is(err, kv.ErrTooManyRequests) ||
			time.Since(begin) != longRangeWaitMax {
			t.Errorf("after %v: %v", time.Since(begin), err)
		}
		time.AfterFunc(time.Second, sent)
		err := read(second, 10)
		if waited := time.Since(begin); err != nil || waited != longRangeWaitMax+time.Second {
			t.Errorf("after %v: %v", waited, err)
		}
		cancel()
		synctest.Wait()
		if left := api.limiters.ledger.Holders(); len(left) != 0 {
			t.Errorf("%+v is left", left)
		}
		api.limiters.long.bytesMax = 1000
		if code := status.Code(read(t.Context(), 10)); code != codes.ResourceExhausted {
			t.Errorf("a range that never fits: %v", code)
		}
	})
}

func TestLongRangesOfOneCallerLeaveMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		accounts := LedgerOf(1000)
		accounts.Update(map[string]kv.Share{"loud": {}, "quiet": {}}, nil, true)
		long := &newLimiters(accounts, time.Second).long
		reserve := func(name string) error {
			ctx := admission.WithAccount(t.Context(), accounts.Of(name))
			_, err := long.reserve(ctx, responseSize{bytes: 100})
			return err
		}
		for range 10 {
			go func() { _ = reserve("loud") }()
		}
		synctest.Wait()
		if began, err := time.Now(), reserve("quiet"); err != nil || time.Since(began) > 0 {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

// TestEstimateRefusesNothing: a range of 11 KB begins with a long value, and looks like 1 MB. It is
// served at once, and holds only the memory that it needs.
func TestEstimateRefusesNothing(t *testing.T) {
	for name, c := range map[string]struct{ memory, othersBytes int64 }{
		"the estimate fits":            {memory: 3 << 20},
		"it exceeds the memory":        {memory: 1 << 20},
		"it exceeds what others leave": {memory: 3 << 20, othersBytes: 1 << 20},
	} {
		synctest.Test(t, func(t *testing.T) {
			store, value := &compactingStore{Store: kvfake.New()}, make([]byte, 10_000)
			for i := range 100 {
				put := kv.PutRequest{Key: fmt.Append(nil, "a", i), Value: value}
				if _, err := kv.Put(t.Context(), store, put); err != nil {
					t.Fatal(err)
				}
				value = nil
			}
			api := New(Options{Store: store, Maintainer: store, Ledger: LedgerOf(c.memory)})
			ledger := api.limiters.ledger
			other := admission.WithConn(t.Context(), ledger.Connect(admission.Client{}))
			others := api.limiters.long.tryReserve(other, responseSize{bytes: c.othersBytes})
			resp, err := api.readAll(t.Context(), &kv.RangeRequest{})
			others.Release()
			held := ledger.Holders()[0].AnswerBytes
			if err != nil || len(resp.KVs) != 100 || held > 100_000 {
				t.Errorf("%s: %d keys in %d bytes, %v", name, len(resp.KVs), held, err)
			}
		})
	}
}
