package ctl

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
)

// The first endpoint is frozen. The second tells what it gets.
func TestDashboardServesOnlyItsLink(t *testing.T) {
	t.Parallel()
	frozen := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		<-r.Context().Done()
	}))
	defer frozen.Close()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, _, _ := r.BasicAuth()
		leaked := r.Header.Get("Cookie") + r.Header.Get("Origin")
		_, _ = io.WriteString(w, r.RequestURI+" "+user+leaked)
	}))
	defer node.Close()
	client, err := httpclient.New(httpclient.Options{
		Endpoints: []string{frozen.URL, node.URL}, User: "ann", Patience: time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	handler := below("secret", proxyTo(client))
	for path, want := range map[string]string{
		"/secret/v1/kv/a%2F..//b?x=%ff": "/v1/kv/a%2F..//b?x=%ff ann", "/secret/": "/ ann",
		"/": "", "/v1/status": "", "/secret": "", "/secretv1/": "", "/other/v1/status": "",
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil)
		r.Header.Set("Cookie", "of=another")
		r.Header.Set("Origin", "http://127.0.0.1:1")
		handler.ServeHTTP(w, r)
		if isRefused := w.Code == http.StatusForbidden; isRefused != (want == "") ||
			!isRefused && w.Body.String() != want {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}
