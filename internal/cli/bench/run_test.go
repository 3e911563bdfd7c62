package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

func config(server *httptest.Server) Config {
	c := Config{
		Targets: []string{strings.TrimPrefix(server.URL, "http://")},
		Work:    Mixed, ReadPercent: 50, Clients: 4, Total: 400, Timeout: time.Minute,
		Keys: 50, KeyBytes: 20, ValueBytes: 100, Seed: 7,
	}
	c.SetRun("0test")
	return c
}

// memory is a server that keeps values, by path.
type memory struct {
	mu     sync.Mutex
	values map[string]int
	puts   atomic.Int64
	gets   atomic.Int64
}

func (m *memory) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.Method == http.MethodPut {
		m.puts.Add(1)
		m.values[r.URL.Path] = int(r.ContentLength)
		w.WriteHeader(http.StatusCreated)
		return
	}
	m.gets.Add(1)
	size, ok := m.values[r.URL.Path]
	if !ok {
		http.Error(w, "no such key", http.StatusNotFound)
		return
	}
	fmt.Fprint(w, strings.Repeat("v", size))
}

func serve(t *testing.T, handler http.Handler) *httptest.Server {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server
}

func TestMixedLoadFillsThenCountsExactlyTheTotal(t *testing.T) {
	m := &memory{values: map[string]int{}}
	c := config(serve(t, m))
	var phases []Phase
	report, err := Run(t.Context(), c, func(p Progress) { phases = append(phases, p.Phase) })
	if err != nil {
		t.Fatal(err)
	}
	if len(m.values) != c.Keys {
		t.Errorf("%d keys were put, want %d", len(m.values), c.Keys)
	}
	if report.Done() != c.Total || report.Failed() != 0 {
		t.Errorf("done %d, failed %d, want %d and 0", report.Done(), report.Failed(), c.Total)
	}
	if sum := m.puts.Load() + m.gets.Load(); sum != c.Total+int64(c.Keys) {
		t.Errorf("the server saw %d requests, want %d", sum, c.Total+int64(c.Keys))
	}
	gets := report.Operations[0]
	if gets.Name != Get || gets.Done != m.gets.Load() || gets.Missing != 0 {
		t.Errorf("gets: %+v, the server saw %d", gets, m.gets.Load())
	}
	if phases[0] != "fill" || phases[len(phases)-1] != "measure" {
		t.Errorf("the phases are %v", phases)
	}
	for path, size := range m.values {
		if len(path) != len("/v1/kv/")+c.KeyBytes || size != c.ValueBytes {
			t.Fatalf("%s holds %d bytes; want keys of %d, values of %d",
				path, size, c.KeyBytes, c.ValueBytes)
		}
	}
}

func TestRateLimitsTheLoad(t *testing.T) {
	c := config(serve(t, &memory{values: map[string]int{}}))
	c.Work, c.Total, c.Rate = Put, 100, 200
	if report, err := Run(t.Context(), c, nil); report.Done() != 100 || report.Seconds < 0.25 {
		t.Errorf("%d puts in %.2f s, want 100 in about 0.5: %v", report.Done(), report.Seconds, err)
	}
}

func TestDurationHoldsAtAnyRate(t *testing.T) {
	c := config(serve(t, &memory{values: map[string]int{}}))
	c.Work, c.Total, c.Duration = Put, 0, 100*time.Millisecond
	for _, c.Rate = range []int{1, rateMax} {
		// At rateMax a million puts are due, and most must be dropped.
		report, err := Run(t.Context(), c, nil)
		if err != nil || report.Done() > 500_000 || report.Seconds < 0.1 {
			t.Errorf("rate %d: %d puts in %.2f s: %v", c.Rate, report.Done(), report.Seconds, err)
		}
	}
}

func TestErrorsAreCountedByKindAndNotAsDone(t *testing.T) {
	var n atomic.Int64
	c := config(serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch n.Add(1) % 4 {
		case 0:
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, `{"code": "invalid"}`)
		case 1:
			http.Error(w, strings.Repeat("teapot ", 2000), http.StatusTeapot)
		default:
			w.WriteHeader(http.StatusNoContent)
		}
	})))
	c.Work = Put
	report, err := Run(t.Context(), c, nil)
	if err != nil {
		t.Fatal(err)
	}
	if report.Errors["invalid"] != 100 || report.Errors["HTTP 418 I'm a teapot"] != 100 {
		t.Errorf("errors: %v, want 100 of each kind", report.Errors)
	}
	if report.Done() != 200 {
		t.Errorf("done: %d, want 200", report.Done())
	}
}

func TestClientsMoveOnToAServerThatAnswers(t *testing.T) {
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed.Close()
	m := &memory{values: map[string]int{}}
	c := config(serve(t, m))
	c.Work, c.Total, c.Clients = Put, 100, 1
	c.Targets = append([]string{closed.Addr().String()}, c.Targets...)
	report, err := Run(t.Context(), c, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := report.Errors["connection refused"]; got != 1 || report.Done() != 99 {
		t.Errorf("refused %d times, done %d; want 1 and 99", got, report.Done())
	}
}

func TestAConnectionThatTheServerClosesIsMadeAnew(t *testing.T) {
	c := config(serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
	})))
	report, err := Run(t.Context(), c, nil)
	if err != nil || report.Failed() != 0 || report.Done() != c.Total {
		t.Errorf("%v, done %d, errors %v", err, report.Done(), report.Errors)
	}
}

func TestKeysThatCannotBePutEndTheRun(t *testing.T) {
	c := config(serve(t, http.NotFoundHandler()))
	_, err := Run(t.Context(), c, nil)
	if err == nil || !strings.Contains(err.Error(), "HTTP 404 Not Found (") {
		t.Errorf("the error is %v", err)
	}
}

func TestTheEndOfTheContextEndsRequestsUnderWay(t *testing.T) {
	asked := make(chan struct{}, 100)
	release := make(chan struct{})
	c := config(serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		asked <- struct{}{}
		<-release
	})))
	defer close(release)
	c.Work, c.Total, c.Duration, c.Timeout = Put, 0, time.Hour, time.Hour
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-asked
		cancel()
	}()
	report, err := Run(ctx, c, nil)
	if !errors.Is(err, context.Canceled) || report.Failed() != 0 {
		t.Errorf("the error is %v, failed %d; want the context's and none", err, report.Failed())
	}
}

func TestValidateNamesEveryFieldAndBound(t *testing.T) {
	err := (&Config{
		Work: "dance", ReadPercent: 101, Clients: 5000, Total: 1, Duration: 1,
		Keys: 1000, KeyBytes: 11, ValueBytes: -1,
	}).Validate()
	if !errors.Is(err, kv.ErrInvalid) {
		t.Fatalf("%v is not ErrInvalid", err)
	}
	for _, want := range []string{
		`work is "dance"`, "reads is 101", "clients is 5000, it must be from 1 to 4096",
		"key-size is 11, it must be from 12 to", "value-size is -1", "exactly one of total",
		"endpoints is empty", "timeout is 0s",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not say %q:\n%v", want, err)
		}
	}
}

func TestKeysDifferAndSpread(t *testing.T) {
	c := Config{Keys: 5000, KeyBytes: 13}
	c.SetRun("0test")
	seen, heads := map[string]bool{}, map[byte]int{}
	for n := range c.Keys {
		path := c.path(n)
		seen[path] = true
		heads[path[len("/v1/kv/")]]++
	}
	if len(seen) != c.Keys {
		t.Errorf("%d keys of %d differ", len(seen), c.Keys)
	}
	for _, letter := range []byte(letters) {
		if got, even := heads[letter], c.Keys/len(letters); got < even/2 || got > even*2 {
			t.Errorf("%d keys begin with %c, about %d should", got, letter, even)
		}
	}
	c.Prefix = "a/ü%"
	if got := c.path(42); got != "/v1/kv/a%2F%C3%BC%250test%2F42" {
		t.Errorf("the path is %s", got)
	}
}

// TestKeysTellTheirRun: all keys of a run, and no others, have one of its prefixes, and
// the prefixes can be had from its name.
func TestKeysTellTheirRun(t *testing.T) {
	for name, c := range map[string]Config{
		"long keys":  {Keys: 3000, KeyBytes: 24},
		"short keys": {Keys: 3000, KeyBytes: 13},
		"few keys":   {Keys: 3, KeyBytes: 24},
		"a prefix":   {Keys: 3000, KeyBytes: 24, Prefix: "load/"},
		"both":       {Keys: 3000, KeyBytes: 15, Prefix: "load/"},
	} {
		run := NewRun()
		if !IsRun(run) || run == NewRun() {
			t.Fatalf("%s is no name for a run", run)
		}
		c.SetRun(run)
		own := c.Prefixes()
		known := PrefixesOf(run, c.Prefix)
		if len(own) > heads || len(own) > c.Keys || len(own) == 0 {
			t.Errorf("%s: %d prefixes", name, len(own))
		}
		for _, prefix := range own {
			if !strings.HasPrefix(prefix, c.Prefix) || !strings.HasSuffix(prefix, run+"/") ||
				!slices.Contains(known, prefix) {
				t.Fatalf("%s: the prefix %s", name, prefix)
			}
		}
		for n := range c.Keys {
			if !slices.Contains(own, c.head(n)) {
				t.Fatalf("%s: key %d begins with %s", name, n, c.head(n))
			}
		}
	}
	for _, text := range []string{"", "users", "0tes", "0test0", "0TEST", "0te/t"} {
		if IsRun(text) {
			t.Errorf("%q is the name of a run", text)
		}
	}
}
