package gateway

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestListedSites(t *testing.T) {
	ok := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	handler := OnlyHosts([]string{"node"}, &Gateway{
		next: ok, probes: map[string]http.Handler{"/version": ok},
		browserPolicy: &browserPolicy{}, origins: []string{"http://app"},
		apiOrigins: []string{"http://own"},
	})
	for request, want := range map[[3]string]int{
		{"OPTIONS", "http://node:1/v3/kv/put", "http://app"}: http.StatusOK,
		{"POST", "http://node:1/version", "http://app"}:      http.StatusOK,
		{"POST", "http://node:1/version", "http://other"}:    http.StatusForbidden,
		{"POST", "http://node:1/v1/txn", "http://app"}:       http.StatusForbidden,
		{"POST", "http://node:1/v1/txn", "http://own"}:       http.StatusOK,
		{"POST", "http://node:1/write/a/b", "http://own"}:    http.StatusForbidden,
		{"GET", "http://other:1/version", ""}:                http.StatusMisdirectedRequest,
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(request[0], request[1], nil)
		r.Header.Set("Origin", request[2])
		handler.ServeHTTP(w, r)
		mayRead := w.Header().Get("Access-Control-Allow-Origin") != ""
		if w.Code != want || mayRead != (want == http.StatusOK) {
			t.Errorf("%v: status %d, %v", request, w.Code, w.Header())
		}
	}
}

func TestAnyOrigin(t *testing.T) {
	g, r := &Gateway{origins: []string{"*"}}, httptest.NewRequest("POST", "/v3/kv/put", nil)
	for origin, want := range map[string]bool{"": false, "http://app": true} {
		if r.Header.Set("Origin", origin); g.allowOrigin(httptest.NewRecorder(), r) != want {
			t.Errorf("%q: want %v", origin, want)
		}
	}
}
