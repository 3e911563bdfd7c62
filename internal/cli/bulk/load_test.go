package bulk

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// noCompareStore answers each transaction that has compares with err, or else fails these.
type noCompareStore struct {
	*kvfake.Store
	err error
}

func (s noCompareStore) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	if len(req.Compares) > 0 {
		return kv.TxnResponse{}, s.err
	}
	return s.Store.Txn(ctx, req)
}

// A batch goes without its compare if the user may only write, if the compare makes it too large,
// or if others keep writing its first key.
func TestLoadWithoutCompare(t *testing.T) {
	t.Parallel()
	for _, refusal := range []error{kv.ErrPermissionDenied, kv.ErrTooLarge, nil} {
		w := &Loader{store: noCompareStore{kvfake.New(), refusal}, timeout: time.Minute}
		w.batch = []kv.Op{{Put: &kv.PutRequest{Key: []byte("k")}}}
		if resp, err := w.put(t.Context()); err != nil || !resp.Succeeded {
			t.Errorf("after %v: %+v, %v", refusal, resp, err)
		}
	}
}

// distantStore takes three seconds for a transaction.
type distantStore struct{ *kvfake.Store }

func (s distantStore) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	select {
	case <-time.After(3 * time.Second):
		return s.Store.Txn(ctx, req)
	case <-ctx.Done():
		return kv.TxnResponse{}, kv.ErrUncertain
	}
}

// A batch whose compare fails has the whole timeout for its next request.
func TestLoadTimesEachRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := kvfake.New()
		put(t, store, "k")
		w := &Loader{store: distantStore{store}, timeout: 5 * time.Second}
		w.batch = []kv.Op{{Put: &kv.PutRequest{Key: []byte("k")}}}
		if resp, err := w.put(t.Context()); err != nil || !resp.Succeeded {
			t.Errorf("%+v, %v", resp, err)
		}
	})
}
