package cli

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/miruvor/miruvor/internal/httpapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvfake"
)

// scriptedRenewals answers renewals with one error after the other, and then with the last one.
type scriptedRenewals struct {
	*kvfake.Store
	asked   atomic.Int64
	answers []error
}

// LeaseKeepAlive implements kv.Store.
func (s *scriptedRenewals) LeaseKeepAlive(_ context.Context, id kv.LeaseID) (kv.Lease, error) {
	err := s.answers[min(int(s.asked.Add(1)), len(s.answers))-1]
	return kv.Lease{ID: id, TTL: 9, Granted: 9}, err
}

func TestFirstRenewalIsRetried(t *testing.T) {
	t.Parallel()
	gone := kv.ErrLeaseNotFound
	for name, test := range map[string]struct {
		flag    string
		answers []error
		code    int
	}{
		"during an election":   {"--timeout=1m", []error{kv.ErrNoLeader, nil, gone}, exitNo},
		"after a timeout":      {"--timeout=1m", []error{kv.ErrTimeout, gone}, exitNo},
		"not for ever":         {"--timeout=1s", []error{kv.ErrNoLeader}, exitError},
		"not after a refusal":  {"--timeout=1m", []error{kv.Invalid("no"), gone}, exitError},
		"not if it is the one": {"--once", []error{kv.ErrNoLeader, gone}, exitError},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := &scriptedRenewals{Store: kvfake.New(), answers: test.answers}
			server := httptest.NewServer(httpapi.New(store, httpapi.Options{}))
			defer server.Close()
			code, out, errs := inProcess(t.Context(), "lease", "keep-alive", "7", test.flag,
				"--endpoints", server.Listener.Addr().String())
			if code != test.code {
				t.Errorf("exit code %d: %s%s", code, out, errs)
			}
		})
	}
}

// A node that hangs must not cost the lease, however long the timeout is.
func TestRenewalLeavesHangingNode(t *testing.T) {
	t.Parallel()
	store := &scriptedRenewals{Store: kvfake.New(), answers: []error{nil, kv.ErrLeaseNotFound}}
	api := httpapi.New(store, httpapi.Options{})
	hanging := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if store.asked.Load() == 0 {
			api.ServeHTTP(w, r)
			return
		}
		<-r.Context().Done()
	}))
	defer hanging.Close()
	other := httptest.NewServer(api)
	defer other.Close()
	code, out, errs := inProcess(t.Context(), "lease", "keep-alive", "7", "--timeout=20s",
		"--endpoints", hanging.URL+","+other.URL)
	if code != exitNo {
		t.Errorf("the other node was not asked in time: exit code %d: %s%s", code, out, errs)
	}
}
