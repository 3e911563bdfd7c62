package bulk

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// narrowStore deletes only a limited number of keys at once, and first returns each of
// failures once. Every second ErrUncertain comes after the deletion has succeeded.
type narrowStore struct {
	*kvfake.Store
	keysMax  int
	failures []error
	// readFailures are the results of the first reads.
	readFailures []error
}

func (s *narrowStore) Range(
	ctx context.Context, req kv.RangeRequest,
) (kv.RangeResponse, error) {
	if len(s.readFailures) > 0 {
		failure := s.readFailures[0]
		s.readFailures = s.readFailures[1:]
		return kv.RangeResponse{}, failure
	}
	return s.Store.Range(ctx, req)
}

func (s *narrowStore) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	if len(req.Success) != 1 || req.Success[0].Delete == nil {
		return s.Store.Txn(ctx, req)
	}
	found, err := s.Store.Range(ctx, kv.RangeRequest{Range: req.Success[0].Delete.Range})
	switch {
	case err != nil:
		return kv.TxnResponse{}, err
	case len(found.KVs) > s.keysMax:
		return kv.TxnResponse{}, kv.ErrTooLarge
	case len(s.failures) == 0:
		return s.Store.Txn(ctx, req)
	}
	failure := s.failures[0]
	s.failures = s.failures[1:]
	if failure == kv.ErrUncertain && len(s.failures)%2 == 0 {
		_, _ = s.Store.Txn(ctx, req) // its answer is lost
	}
	return kv.TxnResponse{}, failure
}

func TestDeletionInParts(t *testing.T) {
	for name, test := range map[string]struct {
		keysMax  int
		failures []error
		says     string
	}{
		"halves":      {keysMax: 40, says: "deleted 301 in "},
		"key by key":  {keysMax: 1, says: "deleted 301 in 301 parts"},
		"in one":      {keysMax: 1000, says: "deleted 301 in 1 parts"},
		"overload":    {40, []error{kv.ErrTooManyRequests, kv.ErrNoLeader}, "deleted 301 in "},
		"lost answer": {40, []error{kv.ErrUncertain, kv.ErrUncertain}, "deleted at least 2"},
	} {
		t.Run(name, func(t *testing.T) {
			store := &narrowStore{
				Store: kvfake.New(), keysMax: test.keysMax, failures: test.failures,
				readFailures: []error{kv.ErrTimeout, kv.ErrNoLeader},
			}
			for i := range 301 {
				put(t, store.Store, fmt.Sprintf("events/%05d", i))
			}
			put(t, store.Store, "events0")
			put(t, store.Store, "event")
			d := NewDeletion(store, time.Minute, kv.PrefixRange([]byte("events/")),
				func(int64) {})
			d.pause = func(context.Context) error { return nil }
			if err := d.Run(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := d.String(); !strings.HasPrefix(got, test.says) {
				t.Errorf("it says %q, want %q", got, test.says)
			}
			left, err := store.Range(t.Context(), kv.RangeRequest{CountOnly: true})
			if err != nil || left.Count != 2 {
				t.Errorf("%d keys are left (%v), want 2", left.Count, err)
			}
		})
	}
}

func put(t *testing.T, store kv.Store, key string) {
	t.Helper()
	_, err := store.Txn(t.Context(), kv.TxnRequest{
		Success: []kv.Op{{Put: &kv.PutRequest{Key: []byte(key), Value: []byte("v")}}},
	})
	if err != nil {
		t.Fatal(err)
	}
}
