package ctl

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/testing/suite"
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
	suite.SkipIfQuick(t)
	t.Parallel()
	for after := range 2 {
		store := kvfake.New()
		putKey(t, store, "k1")
		endpoints, resume := pausedNode(t, store, after)
		code, _, errs := inProcess(t.Context(),
			"del", "--prefix", "k", "--endpoints", endpoints, "--timeout", "3s")
		putKey(t, store, "k2")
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
	suite.SkipUnlessLong(t)
	t.Parallel()
	file := filepath.Join(t.TempDir(), "pairs.env")
	if err := os.WriteFile(file, []byte("k=1\nk=2\nk=3\nk=4\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for after := range 4 {
		store := kvfake.New()
		putKey(t, store, "k")
		endpoints, resume := pausedNode(t, store, after)
		code, _, errs := inProcess(t.Context(),
			"load", file, "--endpoints", endpoints, "--timeout", "3s")
		resume()
		got, err := store.Range(t.Context(), kv.RangeRequest{Range: kv.PointRange([]byte("k"))})
		warned := strings.Contains(errs, "may still take effect")
		if code != 0 || err != nil || warned != (after > 0) || string(got.KVs[0].Value) != "4" {
			t.Errorf("paused after %d: %d, %q; %+v, %v", after, code, errs, got.KVs, err)
		}
	}
}
