package cli

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/miruvor/miruvor/internal/httpapi"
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
			"del", "--prefix", "k", "--endpoints", endpoints, "--timeout", "1s")
		put(t, store, "k2")
		resume()
		left, err := store.Range(t.Context(), kv.RangeRequest{Range: kv.PrefixRange([]byte("k"))})
		warned := strings.Contains(errs, "may still take effect")
		if code != 0 || err != nil || warned != (after > 0) || !warned && len(left.KVs) != 1 {
			t.Errorf("paused after %d: %d, %q; %d keys, %v", after, code, errs, len(left.KVs), err)
		}
	}
}
