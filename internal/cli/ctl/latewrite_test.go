package ctl

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvfake"
)

// pausedNode returns two endpoints of a store. The first pauses after some requests: it answers no
// more, and carries them out only when resume is called.
func pausedNode(t *testing.T, store kv.Store, after int) (endpoints string, resume func()) {
	api := httpapi.New(store, httpapi.Options{})
	var mu sync.Mutex
	var held []*http.Request
	paused := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		if after--; after >= 0 {
			mu.Unlock()
			api.ServeHTTP(w, r)
			return
		}
		late := r.Clone(t.Context())
		body, _ := io.ReadAll(r.Body)
		late.Body = io.NopCloser(bytes.NewReader(body))
		held = append(held, late)
		mu.Unlock()
		<-r.Context().Done()
	}))
	other := httptest.NewServer(api)
	t.Cleanup(paused.Close)
	t.Cleanup(other.Close)
	return paused.URL + "," + other.URL, func() {
		mu.Lock()
		defer mu.Unlock()
		if len(held) == 0 {
			t.Error("the paused node got no request")
		}
		for _, r := range held {
			api.ServeHTTP(httptest.NewRecorder(), r)
		}
	}
}

// A range that was deleted and filled again keeps its keys when a paused node resumes. If that
// pauses only when it has the deletion, the command warns of it.
func TestDelLeavesNothingAtPausedNode(t *testing.T) {
	t.Parallel()
	for after := range 2 {
		store := kvfake.New()
		put(t, store, "k1")
		endpoints, resume := pausedNode(t, store, after)
		code, _, errs := inProcess(t.Context(),
			"del", "--prefix", "k", "--endpoints", endpoints, "--timeout", "3s")
		put(t, store, "k2")
		resume()
		left, err := store.Range(t.Context(), kv.RangeRequest{Range: kv.PrefixRange([]byte("k"))})
		warned := strings.Contains(errs, "may still take effect")
		if code != 0 || err != nil || warned != (after > 0) || !warned && len(left.KVs) != 1 {
			t.Errorf("paused after %d: %d, %q; %d keys, %v", after, code, errs, len(left.KVs), err)
		}
	}
}

// The last value of a key stays when a paused node carries out an earlier transaction of a load.
func TestLoadIsNotUndoneByPausedNode(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "pairs.env")
	if err := os.WriteFile(file, []byte("k=1\nk=2\nk=3\nk=4\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for after := range 3 {
		store := kvfake.New()
		put(t, store, "k")
		endpoints, resume := pausedNode(t, store, after)
		code, _, errs := inProcess(t.Context(),
			"load", file, "--endpoints", endpoints, "--timeout", "3s")
		resume()
		got, err := store.Range(t.Context(), kv.RangeRequest{Range: kv.PointRange([]byte("k"))})
		warned := strings.Contains(errs, "may still take effect")
		if code != 0 || err != nil || !warned || string(got.KVs[0].Value) != "4" {
			t.Errorf("paused after %d: %d, %q; %+v, %v", after, code, errs, got.KVs, err)
		}
	}
}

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
		w := &loading{store: noCompareStore{kvfake.New(), refusal}, timeout: time.Minute}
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
		w := &loading{store: distantStore{store}, timeout: 5 * time.Second}
		w.batch = []kv.Op{{Put: &kv.PutRequest{Key: []byte("k")}}}
		if resp, err := w.put(t.Context()); err != nil || !resp.Succeeded {
			t.Errorf("%+v, %v", resp, err)
		}
	})
}
