package ctl

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/testing/suite"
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
	suite.SkipIfQuick(t)
	t.Parallel()
	gone := kv.ErrLeaseNotFound
	for name, test := range map[string]struct {
		flag    string
		answers []error
		code    int
	}{
		"during an election":   {"--timeout=1m", []error{kv.ErrNoLeader, nil, gone}, term.ExitNo},
		"after a timeout":      {"--timeout=1m", []error{kv.ErrTimeout, gone}, term.ExitNo},
		"not for ever":         {"--timeout=1s", []error{kv.ErrNoLeader}, term.ExitError},
		"not after a refusal":  {"--timeout=1m", []error{kv.Invalid("no"), gone}, term.ExitError},
		"not if it is the one": {"--once", []error{kv.ErrNoLeader, gone}, term.ExitError},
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
	suite.SkipIfQuick(t)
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
	if code != term.ExitNo {
		t.Errorf("the other node was not asked in time: exit code %d: %s%s", code, out, errs)
	}
}

// delayedNodes is a transport to the nodes of one store. Its first request arrives at once. The
// others take the time of their host, and fail if that has none.
type delayedNodes struct {
	api    http.Handler
	delays map[string]time.Duration
	used   atomic.Bool
}

// RoundTrip implements http.RoundTripper.
func (n *delayedNodes) RoundTrip(r *http.Request) (*http.Response, error) {
	if n.used.Swap(true) {
		delay, runs := n.delays[r.URL.Hostname()]
		if !runs {
			return nil, errors.New("refused")
		}
		select {
		case <-time.After(delay):
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	w := httptest.NewRecorder()
	n.api.ServeHTTP(w, r)
	return w.Result(), nil
}

// expiringLease has a lease of 30 seconds, from its first renewal on.
type expiringLease struct {
	*kvfake.Store
	until atomic.Pointer[time.Time]
}

func (s *expiringLease) hasExpired() bool {
	until := s.until.Load()
	return until != nil && !time.Now().Before(*until)
}

// LeaseKeepAlive implements kv.Store.
func (s *expiringLease) LeaseKeepAlive(_ context.Context, id kv.LeaseID) (kv.Lease, error) {
	if s.hasExpired() {
		return kv.Lease{}, kv.ErrLeaseNotFound
	}
	s.until.Store(new(time.Now().Add(30 * time.Second)))
	return kv.Lease{ID: id, TTL: 30, Granted: 30}, nil
}

func TestKeepAliveWithSlowNodes(t *testing.T) {
	const quick, slow, hangs = 100 * time.Millisecond, 17 * time.Second, time.Hour
	const long, third = time.Minute, 10 * time.Second
	type delays = map[string]time.Duration
	for name, test := range map[string]struct {
		delays  delays
		timeout time.Duration
		kept    bool
	}{
		"all are slow":             {delays{"a": slow, "b": slow, "c": slow}, long, true},
		"one is slow, one hangs":   {delays{"a": slow, "b": hangs}, long, true},
		"one is down, one hangs":   {delays{"b": hangs, "c": 0}, long, true},
		"one is slow, two are up":  {delays{"a": slow, "b": 0, "c": 0}, long, true},
		"a timeout as one is due":  {delays{"a": hangs, "b": quick}, third, true},
		"a timeout just before it": {delays{"a": hangs, "b": quick}, third - quick/2, true},
		"two hang":                 {delays{"a": hangs, "b": hangs, "c": 0}, long, true},
		"two hang and time out":    {delays{"a": hangs, "b": hangs, "c": 0}, third, true},
		"all hang":                 {delays{"a": hangs, "b": hangs, "c": hangs}, long, false},
		"all are down":             {delays{}, long, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			store := &expiringLease{Store: kvfake.New()}
			nodes := &delayedNodes{api: httpapi.New(store, httpapi.Options{}), delays: test.delays}
			client, err := httpclient.New(httpclient.Options{
				Endpoints: []string{"a", "b", "c"}, Transport: nodes,
			})
			if err != nil {
				t.Fatal(err)
			}
			ctx, interrupt := context.WithCancelCause(t.Context())
			defer time.AfterFunc(10*time.Minute, func() { interrupt(term.ErrInterrupted) }).Stop()
			cmd, begun := &cobra.Command{}, time.Now()
			cmd.SetContext(ctx)
			cmd.SetOut(io.Discard)
			cmd.SetErr(io.Discard)
			r := &Remote{timeout: test.timeout, causeTimeout: causeTimeout}
			c := leaseCommand{r, term.NewChoice(term.OutputTable)}
			err = c.keepAlive(cmd, client, 7)
			if (err == nil) != test.kept || store.hasExpired() == test.kept ||
				!test.kept && time.Since(begun) > 30*time.Second+causeTimeout {
				t.Errorf("%s: ends after %v with %v; expired: %v",
					name, time.Since(begun), err, store.hasExpired())
			}
		})
	}
}
