package httpapi_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/miruvor/miruvor/internal/httpapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvfake"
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
