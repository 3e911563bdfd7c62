package ctl

import (
	"context"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// electingStore has shards without a leader in its first answers.
type electingStore struct {
	*kvfake.Store
	leaderless int64
	// cut adds a node that it does not reach.
	cut   bool
	asked atomic.Int64
}

func (s *electingStore) Status(ctx context.Context) (kv.Status, error) {
	st, err := s.Store.Status(ctx)
	for i := range st.Nodes {
		st.Nodes[i].Client = "" // only the endpoint is asked
	}
	if s.cut {
		st.Nodes = append(st.Nodes, kv.NodeStatus{ID: 9})
	}
	if s.asked.Add(1) <= s.leaderless {
		for i := range st.Shards {
			st.Shards[i].Leader, st.Shards[i].Replicas = 0, nil
		}
	}
	return st, err
}

// TestStatusDuringElection: a handover is no outage. An election that lasts is one, and with a
// node down status tells so at once.
func TestStatusDuringElection(t *testing.T) {
	t.Parallel()
	const outage = "there is no leader"
	for name, test := range map[string]struct {
		leaderless int64
		cut        bool
		code       int
		want       string
	}{
		"a handover":     {1, false, 0, "all is well"},
		"it lasts":       {1000, false, 1, outage},
		"a node is down": {1, true, 1, outage},
	} {
		store := &electingStore{Store: kvfake.New(), leaderless: test.leaderless, cut: test.cut}
		server := httptest.NewServer(httpapi.New(store, httpapi.Options{}))
		code, out, errs := inProcess(t.Context(), "status", server.URL)
		server.Close()
		if code != test.code || !strings.Contains(out, test.want) {
			t.Errorf("%s: exit code %d\n%s%s", name, code, out, errs)
		}
	}
}

func TestUnknownLagIsNotShownAsNone(t *testing.T) {
	var out strings.Builder
	if err := (&topology{View: viewOfBorder(2, 0)}).printNodes(&out); err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`(?m)^n2 +down +0 +- `).MatchString(out.String()) {
		t.Error(out.String())
	}
}

func TestStatusShowsZones(t *testing.T) {
	view := viewWith(1, 1)
	view.Nodes[0].Zone = "west"
	var out strings.Builder
	if err := (&topology{View: view}).printNodes(&out); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(out.String(), "\n")
	for i, want := range []string{" ZONE", " west", " -"} {
		if !strings.HasSuffix(lines[i], want) || len(strings.Fields(lines[i])) < 7 {
			t.Errorf("line %d does not end with%s:\n%s", i, want, out.String())
		}
	}
}

func TestStatusShowsWhoAvoidsLeading(t *testing.T) {
	answers := views()[:2]
	answers[0].Status.AvoidsLeading = true
	var out strings.Builder
	view := merge(answers)
	err := view.printNodes(&out)
	lines := strings.Split(out.String(), "\n")
	if err != nil || !strings.Contains(lines[1], "ready, avoids leading") ||
		strings.Contains(lines[2], "avoids") {
		t.Errorf("%v\n%s", err, out.String())
	}
}
