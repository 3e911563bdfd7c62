package httpapi_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/testing/kvtest"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

func TestMain(m *testing.M) {
	suite.Tune()
	m.Run()
}

// TestConformance checks that the API and the client together behave as kv.Store
// promises.
func TestConformance(t *testing.T) {
	t.Parallel()
	kvtest.Run(t, func(t *testing.T) kv.Store {
		return serve(t, kvfake.New())
	})
}

// TestNodeAdmin does the same for adding and removing nodes.
func TestNodeAdmin(t *testing.T) {
	fake := kvfake.New()
	kvtest.RunNodeAdmin(t, serveWith(t, fake, httpapi.Options{Nodes: fake}))
}

// TestLongAnswers: the client joins the pages of a long response, which ends where the
// request says.
func TestLongAnswers(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	fake := kvfake.New()
	for i := range 5 {
		put := kv.PutRequest{Key: fmt.Appendf(nil, "large/%d", i), Value: make([]byte, 600_000)}
		if _, err := kv.Put(t.Context(), fake, put); err != nil {
			t.Fatal(err)
		}
	}
	client := serve(t, fake)
	for bytesMax, want := range map[int]int{0: 5, 1: 1, 1_250_000: 3, 2_400_000: 4, 9_000_000: 5} {
		req := kv.RangeRequest{BytesMax: bytesMax, WantCount: true}
		got, err := client.Range(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		if len(got.KVs) != want || got.More != (want < 5) || got.Count != 5 {
			t.Errorf("%d bytes: %d keys, more: %v, count %d; want %d keys",
				bytesMax, len(got.KVs), got.More, got.Count, want)
		}
	}
}

// TestPagesAsJSON: the client also reads the pages of a node that has no protobuf.
func TestPagesAsJSON(t *testing.T) {
	fake := kvfake.New()
	load(t, fake, 3)
	api := httpapi.New(fake, httpapi.Options{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Accept")
		r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "limit=10000", "limit=2", 1)
		api.ServeHTTP(w, r)
	}))
	defer server.Close()
	client, err := httpclient.New(httpclient.Options{Endpoints: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if got, err := client.Range(t.Context(), kv.RangeRequest{}); err != nil || len(got.KVs) != 3 {
		t.Errorf("%+v, %v", got, err)
	}
}

// TestManyKeys: the same with more keys than a page has, also in a scan.
func TestManyKeys(t *testing.T) {
	const keys = 10_100
	fake := kvfake.New()
	load(t, fake, keys)
	client := serve(t, fake)
	for limit, want := range map[int]int{0: keys, 10_050: 10_050, 7: 7} {
		got, err := client.Range(t.Context(), kv.RangeRequest{Limit: limit, KeysOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		if len(got.KVs) != want || got.More != (want < keys) {
			t.Errorf("limit %d: %d keys, more: %v", limit, len(got.KVs), got.More)
		}
	}
	for _, req := range []kv.RangeRequest{{Limit: 2500}, {Limit: 2500, Reverse: true}} {
		seen := map[string]bool{}
		for pair, err := range client.Scan(t.Context(), req) {
			if err != nil {
				t.Fatal(err)
			}
			seen[string(pair.Key)] = true
		}
		if len(seen) != 2500 {
			t.Errorf("%+v yields %d keys", req, len(seen))
		}
	}
}

// serve returns a client of a server over store.
func serve(t testing.TB, store kv.Store) *httpclient.Client {
	return serveWith(t, store, httpapi.Options{})
}

func serveWith(
	t testing.TB, store kv.Store, opts httpapi.Options,
) *httpclient.Client {
	server := httptest.NewUnstartedServer(nil)
	logger := slog.New(slog.DiscardHandler)
	server.Config = httpapi.NewServer(httpapi.New(store, opts), logger)
	server.Start()
	t.Cleanup(server.Close)
	client, err := httpclient.New(httpclient.Options{Endpoints: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// TestKeysBeyondURLs: the client lists and deletes keys that fit into no path and no cursor.
func TestKeysBeyondURLs(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	store := kvfake.New()
	client := serveWith(t, store, httpapi.Options{})
	key := func(i int) []byte { return make([]byte, kv.DefaultLimits.RequestBytesMax-3+i) }
	const keys = 4 // more than a page
	for i := range keys {
		if _, err := kv.Put(t.Context(), store, kv.PutRequest{Key: key(i)}); err != nil {
			t.Fatal(err)
		}
	}
	all, err := client.Range(t.Context(), kv.RangeRequest{})
	if err != nil || len(all.KVs) != keys || !bytes.Equal(all.KVs[keys-1].Key, key(keys-1)) {
		t.Fatalf("%d keys, %v", len(all.KVs), err)
	}
	resp, err := kv.Delete(t.Context(), client, kv.DeleteRequest{Range: kv.PointRange(key(0))})
	if err != nil || !resp.Wrote() {
		t.Errorf("%+v, %v", resp, err)
	}
}
