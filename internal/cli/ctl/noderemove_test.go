package ctl

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/node/overview"
)

// A node that is cut off from the others does not list one that has joined since.
func TestRemovalIsNotTakenFromOldView(t *testing.T) {
	old := viewWith(1, 1)
	old.Shards[0].Leader, old.Shards[0].Unconfirmed = 0, true
	var endpoints []string
	for _, view := range []overview.View{old, viewWith(1, 1)} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if err := json.NewEncoder(w).Encode(view); err != nil {
				t.Error(err)
			}
		}))
		defer server.Close()
		endpoints = append(endpoints, server.URL)
	}
	client, err := httpclient.New(httpclient.Options{Endpoints: endpoints})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for i, want := range []bool{false, true} {
		left, reason, err := new(nodeRemoval).look(t.Context(), client, 5)
		if left != want || err != nil {
			t.Errorf("look %d: left %v, reason %q, error %v", i, left, reason, err)
		}
	}
}
