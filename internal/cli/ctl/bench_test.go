package ctl

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/cli/bench"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// TestAnInterruptedBenchLeavesNothing: it deletes its own keys, and no others.
func TestAnInterruptedBenchLeavesNothing(t *testing.T) {
	t.Parallel()
	store := kvfake.New()
	putKey(t, store, "mine")
	ctx, cancel := context.WithCancelCause(t.Context())
	api, puts := httpapi.New(store, httpapi.Options{}), atomic.Int64{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && puts.Add(1) == 500 {
			cancel(term.ErrInterrupted)
		}
		api.ServeHTTP(w, r)
	}))
	defer server.Close()
	code, out, errs := inProcess(ctx, "bench", "put", "--duration", "1h", "--clients", "8",
		"--endpoints", server.URL)
	if code != term.ExitInterrupted || !strings.Contains(out, "put") ||
		!strings.HasSuffix(errs, "\nmiruvor: interrupted\n") {
		t.Errorf("%d, %q, %q", code, out, errs)
	}
	left, err := store.Range(t.Context(), kv.RangeRequest{CountOnly: true})
	if err != nil || left.Count != 1 {
		t.Errorf("%d keys are left (%v), want 1", left.Count, err)
	}
}

// TestABenchThatCannotTidyUp reports the remaining keys, and how to delete them.
func TestABenchThatCannotTidyUp(t *testing.T) {
	endpoint, asked := hangs(t)
	store := httpapi.New(kvfake.New(), httpapi.Options{})
	hanging, err := url.Parse(endpoint)
	if err != nil {
		t.Fatal(err)
	}
	writes := httputil.NewSingleHostReverseProxy(hanging)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			store.ServeHTTP(w, r)
			return
		}
		writes.ServeHTTP(w, r)
	}))
	defer server.Close()
	ctx, cancel := context.WithCancelCause(t.Context())
	go func() {
		<-asked
		cancel(term.ErrInterrupted)
	}()
	code, out, errs := inProcess(ctx, "bench", "put", "--timeout", "100ms",
		"--endpoints", server.URL)
	if code != term.ExitInterrupted || out != "" ||
		!strings.Contains(errs, "\nmiruvor: interrupted\nmiruvor: test keys are left") ||
		!strings.Contains(errs, "to delete them, type miruvor bench --remove ") {
		t.Errorf("%d, %q, %q", code, out, errs)
	}
}

// TestABenchThatCannotBegin reports the cause, and writes nothing.
func TestABenchThatCannotBegin(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("%s %s", r.Method, r.URL)
		}
		kind := kvjson.KindOf(kv.ErrNoLeader)
		problem := kind.New("shard 2 has no leader")
		w.Header().Set("Content-Type", kvjson.ProblemType)
		w.WriteHeader(kind.Status)
		_, _ = w.Write(problem.Indented())
	}))
	defer server.Close()
	code, _, errs := inProcess(t.Context(), "bench", "put", "--endpoints", server.URL)
	if code != term.ExitError || errs != "miruvor: shard 2 has no leader\n" {
		t.Errorf("%d, %q", code, errs)
	}
}

func TestProgressOfABench(t *testing.T) {
	b := &benchCommand{config: bench.Config{Duration: 3 * time.Second}}
	const fill, measure = bench.Fill, bench.Measure
	for want, p := range map[string]bench.Progress{
		"writing test keys 1,231 of 10,000":   {Phase: fill, Done: 1231, Total: 10_000},
		"measuring 0.2 of 3.0 s":              {Phase: measure, Elapsed: 200 * time.Millisecond},
		"measuring 3.0 of 3.0 s":              {Phase: measure, Elapsed: time.Hour},
		"measuring 1,000 of 1,000 operations": {Phase: measure, Done: 1000, Total: 1000},
	} {
		if got := b.describe(p); got != want {
			t.Errorf("it says %q, want %q", got, want)
		}
	}
}
