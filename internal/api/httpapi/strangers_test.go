package httpapi_test

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/node/samples"
)

// forStrangers are the routes that answer everybody. The last one requires the name of
// a watch.
var forStrangers = []string{
	"get /metrics", "get /openapi.json", "get /v1/auth", "post /v1/watch/{name}/progress",
}

// TestStrangers: once authentication is enabled, each method of each route refuses
// those who have not signed in, or is open on purpose. A new route fails here first.
// The requests are the examples of openapi.json.
func TestStrangers(t *testing.T) {
	t.Parallel()
	store := kvfake.New()
	users := auth.NewKeeper(store, slog.New(slog.DiscardHandler), auth.Policy{BcryptCost: 4})
	t.Cleanup(users.Close)
	for _, change := range []auth.Change{
		auth.AddUser("root", nil), auth.GrantRole("root", auth.Root), auth.Enable([]byte("key")),
	} {
		if err := users.Change(auth.AsNode(t.Context()), change); err != nil {
			t.Fatal(err)
		}
	}
	guard := auth.NewGuard(store, users)
	api := httpapi.New(guard, httpapi.Options{
		Profiles: http.DefaultServeMux, Maintainer: guard, Nodes: guard, Users: users,
		Meter: newMeter(t), Samples: samples.New(1, silentCluster{}), Versions: store,
		Backups: newBackups(t, nil, guard, users), Events: newEvents(t), Compare: compareReplicas,
	})
	for pattern, path := range loadDescription(t).Paths.Map() {
		for method, operation := range path.Operations() {
			name := strings.ToLower(method) + " " + pattern
			if slices.Contains(forStrangers, name) {
				continue
			}
			target := strings.NewReplacer("{id}", "7", "{shard}", "1").Replace(pattern)
			if name == "delete /v1/kv" {
				target += "?prefix=a"
			} else if pattern == "/v1/undo" || strings.HasSuffix(pattern, "/rewind") {
				target += "?revision=2"
			}
			request := httptest.NewRequestWithContext(t.Context(), method, target,
				exampleBody(t, operation))
			response := httptest.NewRecorder()
			api.ServeHTTP(response, request)
			if response.Code != http.StatusUnauthorized {
				t.Errorf("%s answers a stranger: %d, %s", name, response.Code, response.Body)
			}
		}
	}
}

// exampleBody returns the example of an operation's body, empty if there is none.
func exampleBody(t *testing.T, operation *openapi3.Operation) *bytes.Buffer {
	t.Helper()
	var body bytes.Buffer
	if operation.RequestBody == nil {
		return &body
	}
	if content := operation.RequestBody.Value.Content["application/json"]; content != nil {
		if err := json.NewEncoder(&body).Encode(content.Example); err != nil {
			t.Fatal(err)
		}
	}
	return &body
}
