package ctl

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/testing/processes"
)

func TestErrorNamesAllEndpoints(t *testing.T) {
	t.Parallel()
	var endpoints []string
	for range 3 {
		address, err := processes.FreeAddress()
		if err != nil {
			t.Fatal(err)
		}
		endpoints = append(endpoints, address)
	}
	want := "miruvor: no endpoint can be reached: " +
		strings.Join(endpoints, ": connection refused; ") + ": connection refused; is the node"
	for _, command := range []string{"get k", "put k v", "status"} {
		args := append(strings.Fields(command), "--endpoints", strings.Join(endpoints, ","))
		if _, _, errs := inProcess(t.Context(), args...); !strings.HasPrefix(errs, want) {
			t.Errorf("%s: %s", command, errs)
		}
	}
}

// The node would tell why it can't serve a request only after its own timeout.
func TestShortTimeoutTellsCause(t *testing.T) {
	t.Parallel()
	api := httpapi.New(&changedStore{Store: kvfake.New(), change: func(st *kv.Status) {
		st.Name, st.Ready, st.Waiting = "n1", false, "leaders of shards 0, 1"
		st.Nodes = append(st.Nodes,
			kv.NodeStatus{ID: 2, Name: "n2"}, kv.NodeStatus{ID: 3, Name: "n3"})
	}}, httpapi.Options{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/status" {
			api.ServeHTTP(w, r)
			return
		}
		<-r.Context().Done()
	}))
	defer server.Close()
	want := "no answer from " + server.Listener.Addr().String() + "; n1 waits for leaders of " +
		"shards 0, 1; n2, n3 do not answer; see miruvor status"
	r := &Remote{
		endpoints: []string{server.URL}, timeout: time.Millisecond, causeTimeout: time.Hour,
	}
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())
	err := r.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		_, err := client.Range(ctx, kv.RangeRequest{Range: kv.PointRange([]byte("k"))})
		return err
	})
	if !errors.Is(err, kv.ErrTimeout) || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v", err)
	}
}
