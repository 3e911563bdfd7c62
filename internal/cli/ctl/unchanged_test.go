package ctl

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/node/overview"
)

// timesOut makes changeWith fail a request with kv.ErrTimeout.
const timesOut = ""

// changeWith runs a command with a node that always shows view, and gives the answers to its
// changes one after the other. It returns the output.
func changeWith(t *testing.T, command string, view overview.View, answers ...string) string {
	store := kvfake.New(kvfake.WithNodes(
		kv.NodeStatus{ID: 1, Name: "n1"}, kv.NodeStatus{ID: 2, Name: "n2"}))
	api := httpapi.New(store, httpapi.Options{Nodes: store})
	for i, s := range view.Shards { // the keys get their JSON form
		status := kv.Status{Shards: []kv.ShardStatus{s.ShardStatus}}
		view.Shards[i].Shard = kvjson.NewStatus(status).Shards[0]
	}
	var asked atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v1/cluster":
			_ = json.NewEncoder(w).Encode(view)
		case r.Method == http.MethodGet:
			api.ServeHTTP(w, r)
		case answers[asked.Add(1)-1] == timesOut:
			w.Header().Set("Content-Type", kvjson.ProblemType)
			w.WriteHeader(http.StatusGatewayTimeout)
			_ = json.NewEncoder(w).Encode(kvjson.KindOf(kv.ErrTimeout).New(""))
		default:
			fmt.Fprint(w, answers[asked.Load()-1])
		}
	}))
	defer server.Close()
	code, out, errs := inProcess(t.Context(), append(strings.Fields("shard "+command),
		"-o", "json", "--endpoints", server.Listener.Addr().String())...)
	if code != 0 {
		t.Errorf("%s: exit code %d: %s", command, code, errs)
	}
	return out
}

// The node says whether a command has changed anything. If it can't, the view before does.
func TestUnchanged(t *testing.T) {
	t.Parallel()
	const (
		changed   = `{"id":2,"unchanged":false}`
		unchanged = `{"id":2,"unchanged":true}`
		move      = "move 2 --from n1 --to n2"
	)
	whole, split, merging := viewWith(2, 1), viewOfBorder(2, 0), viewOfBorder(2, 1)
	moved := viewWith(2, 2)
	for i, test := range []struct {
		command string
		before  overview.View
		answers []string
		want    bool
	}{
		{"split m", whole, []string{unchanged}, true},
		{"split m", split, []string{changed}, false},
		{"split m --wait", split, []string{timesOut, unchanged}, true},
		{"split m --wait", whole, []string{timesOut, unchanged}, false},
		{"split m --wait", merging, []string{timesOut, unchanged}, false},
		{"merge m", split, []string{unchanged}, true},
		{"merge m", whole, []string{changed}, false},
		{"merge m --wait", whole, []string{timesOut}, true},
		{move, whole, []string{unchanged}, true},
		{move, moved, []string{changed}, false},
	} {
		out := changeWith(t, test.command, test.before, test.answers...)
		if strings.Contains(out, "unchanged") != test.want || strings.Contains(out, "false") {
			t.Errorf("%d: %s with the answers %q: %s", i, test.command, test.answers, out)
		}
	}
}
