package gateway_test

import (
	"strings"
	"testing"
)

// TestChecksOfANodeApart: a node is alive whatever has become of the others, and says that it
// is not ready before a load balancer loses patience. The stage ends connections after 300 ms.
func TestChecksOfANodeApart(t *testing.T) {
	s := newStage(t)
	s.store.ail(nil, "leaders of shard 1")
	s.store.mu.Lock()
	s.store.apart = true
	s.store.mu.Unlock()
	for path, want := range map[string]string{
		"/livez":                    "200 ",
		"/health?serializable=true": "200 ",
		"/readyz":                   "503 ",
	} {
		got := s.ask(t, "GET", path, nil)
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
func TestHealthOfNodeWithoutCopy(t *testing.T) {
	s := newStage(t)
	s.store.ail(nil, "an answer of the leader of shard 0")
	s.store.mu.Lock()
	s.store.apart, s.store.copyless = true, true
	s.store.mu.Unlock()
	if got := s.ask(t, "GET", "/health?serializable=true", nil); !strings.HasPrefix(got, "200 ") {
		t.Error(got)
	}
}

// TestChecksAfterManyDeletes: a node is well though it would take long to find a key that
// still exists.
func TestChecksAfterManyDeletes(t *testing.T) {
	s := newStage(t)
	s.store.mu.Lock()
	s.store.slowRanges = true
	s.store.mu.Unlock()
	for _, path := range []string{"/livez", "/readyz", "/health", "/health?serializable=true"} {
		if got := s.ask(t, "GET", path, nil); !strings.HasPrefix(got, "200 ") {
			t.Errorf("%s: %s", path, got)
		}
	}
}
