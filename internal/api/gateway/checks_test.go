package gateway_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// probe asks as a load balancer does, which has little patience. It is for virtual time.
func probe(t *testing.T, g http.Handler, path string) string {
	t.Helper()
	answer, began := httptest.NewRecorder(), time.Now()
	g.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
	if took := time.Since(began); took > 300*time.Millisecond {
		t.Errorf("%s took %v", path, took)
	}
	return fmt.Sprintf("%d %s", answer.Code, answer.Body)
}

// TestChecksOfANodeApart: a node is alive whatever has become of the others, and says that it
// is not ready before a load balancer loses patience.
func TestChecksOfANodeApart(t *testing.T) { synctest.Test(t, testChecksOfANodeApart) }

func testChecksOfANodeApart(t *testing.T) {
	store, g := newGateway(t)
	store.ail(nil, "leaders of shard 1")
	store.mu.Lock()
	store.apart = true
	store.mu.Unlock()
	for path, want := range map[string]string{
		"/livez":                            "200 ",
		"/health?serializable=true":         "200 ",
		"/readyz":                           "503 ",
		"/readyz?exclude=linearizable_read": "200 ",
	} {
		got := probe(t, g, path)
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s", path, got)
		}
		if path == "/readyz" && !strings.Contains(got, "[+]serializable_read ok\n"+
			"[-]linearizable_read failed: not waited for, because another check failed\n") {
			t.Errorf("it does not say how the reads went: %s", got)
		}
	}
}

// A node that is to have no copy is well by itself, though it is not ready without the others.
func TestHealthOfNodeWithoutCopy(t *testing.T) { synctest.Test(t, testHealthOfNodeWithoutCopy) }

func testHealthOfNodeWithoutCopy(t *testing.T) {
	store, g := newGateway(t)
	store.ail(nil, "an answer of the leader of shard 0")
	store.mu.Lock()
	store.apart, store.copyless = true, true
	store.mu.Unlock()
	if got := probe(t, g, "/health?serializable=true"); !strings.HasPrefix(got, "200 ") {
		t.Error(got)
	}
	store.mu.Lock()
	store.apart, store.joining = false, true
	store.mu.Unlock()
	if got := probe(t, g, "/health"); !strings.Contains(got, "waiting for an answer") {
		t.Error(got)
	}
}

// TestChecksAfterManyDeletes: a node is well though it would take long to find a key that
// still exists.
func TestChecksAfterManyDeletes(t *testing.T) { synctest.Test(t, testChecksAfterManyDeletes) }

func testChecksAfterManyDeletes(t *testing.T) {
	store, g := newGateway(t)
	store.mu.Lock()
	store.slowRanges = true
	store.mu.Unlock()
	for _, path := range []string{"/livez", "/readyz", "/health", "/health?serializable=true"} {
		if got := probe(t, g, path); !strings.HasPrefix(got, "200 ") {
			t.Errorf("%s: %s", path, got)
		}
	}
}

// A full node fails the check. So do the others, unless some shard still takes puts.
func TestHealthBesideAFullNode(t *testing.T) { synctest.Test(t, testHealthBesideAFullNode) }

func testHealthBesideAFullNode(t *testing.T) {
	store, g := newGateway(t)
	self := store.Standing().Node
	for _, c := range []struct {
		full   kv.NodeID
		partly bool
		want   string
	}{{self + 1, true, "200 "}, {self + 1, false, "503 "}, {self, true, "503 "}} {
		alarm := kv.Alarm{Node: c.full, Kind: kv.AlarmNoSpace}
		if _, err := store.RaiseAlarm(t.Context(), alarm); err != nil {
			t.Fatal(err)
		}
		store.mu.Lock()
		store.partlyFull = c.partly
		store.mu.Unlock()
		if got := probe(t, g, "/health"); !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
