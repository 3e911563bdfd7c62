package httpapi_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// Only the current map can tell that there is no such node.
func TestNodeIfRefreshFails(t *testing.T) {
	store := kvfake.New()
	api := httpapi.New(store, httpapi.Options{
		Nodes: store, RefreshMap: func(context.Context) error { return kv.ErrNoLeader },
	})
	for path, want := range map[string]int{
		"/v1/nodes/1": http.StatusOK, "/v1/nodes/9": http.StatusServiceUnavailable,
	} {
		if w := do(api, "GET", path, ""); w.Code != want {
			t.Errorf("%s: %d, want %d: %s", path, w.Code, want, w.Body)
		}
	}
}

// Each node has two ports, and they are easily mixed up.
func TestClientAddressIsNoPeerAddress(t *testing.T) {
	store := kvfake.New()
	store.SetNode(kv.NodeStatus{ID: 1, Name: "n1", Client: "a:2379", Connected: true})
	api := httpapi.New(store, httpapi.Options{Nodes: store})
	for method, path := range map[string]string{"POST": "/v1/nodes", "PATCH": "/v1/nodes/n1"} {
		w := do(api, method, path, `{"peer":"a:2379"}`)
		if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "serves clients") {
			t.Errorf("%s: %d: %s", method, w.Code, w.Body)
		}
	}
}

// leaderless is a cluster whose changes wait until their time is over.
type leaderless struct{ *kvfake.Store }

func (leaderless) wait(ctx context.Context) error {
	<-ctx.Done()
	return kv.ErrNoLeader
}

func (l leaderless) RemoveNode(ctx context.Context, _ kv.NodeID) error { return l.wait(ctx) }

func (l leaderless) SplitShard(ctx context.Context, _ []byte) (kv.ShardChange, error) {
	return kv.ShardChange{}, l.wait(ctx)
}

// direct passes requests to a handler. Like a connection, it does not pass on their deadline.
type direct struct{ http.Handler }

func (d direct) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	d.ServeHTTP(w, r.WithContext(context.Background()))
	return w.Result(), r.Context().Err()
}

func TestCauseComesBeforeClientsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := leaderless{kvfake.New()}
		api := httpapi.New(store, httpapi.Options{Nodes: store, RefreshMap: store.wait})
		client, err := httpclient.New(httpclient.Options{
			Endpoints: []string{"n1:2379"}, Transport: direct{api},
		})
		if err != nil {
			t.Fatal(err)
		}
		for name, call := range map[string]func(context.Context) error{
			"remove": func(ctx context.Context) error { return client.RemoveNode(ctx, 1) },
			"look up": func(ctx context.Context) error {
				_, err := client.Node(ctx, "9")
				return err
			},
			"split": func(ctx context.Context) error {
				_, err := client.SplitShard(ctx, []byte("m"))
				return err
			},
		} {
			for _, timeout := range []time.Duration{50 * time.Millisecond, 5 * time.Second} {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				began := time.Now()
				err := call(ctx)
				cancel()
				if took := time.Since(began); !errors.Is(err, kv.ErrNoLeader) || took < timeout/2 {
					t.Errorf("%s within %v: %v after %v", name, timeout, err, took)
				}
			}
		}
	})
}

// splitting is a cluster that makes any border.
type splitting struct{ *kvfake.Store }

func (splitting) SplitShard(context.Context, []byte) (kv.ShardChange, error) {
	return kv.ShardChange{Shard: 2}, nil
}

func TestLongestKeyMayBeABorder(t *testing.T) {
	store := splitting{kvfake.New()}
	client, err := httpclient.New(httpclient.Options{
		Endpoints: []string{"n1:2379"},
		Transport: direct{httpapi.New(store, httpapi.Options{Nodes: store})},
	})
	if err != nil {
		t.Fatal(err)
	}
	key := strings.Repeat("<", kv.ShortKeyBytes)
	if change, err := client.SplitShard(t.Context(), []byte(key)); err != nil || change.Shard != 2 {
		t.Errorf("%+v, %v", change, err)
	}
}

func TestBadTimeoutIsRefused(t *testing.T) {
	store := kvfake.New()
	api := httpapi.New(store, httpapi.Options{Nodes: store})
	for _, text := range []string{"soon", "5", "0s", "-1s"} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/v1/nodes/1", nil)
		r.Header.Set(kvjson.Timeout, text)
		api.ServeHTTP(w, r)
		if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), kvjson.Timeout) {
			t.Errorf("%s: %d: %s", text, w.Code, w.Body)
		}
	}
}
