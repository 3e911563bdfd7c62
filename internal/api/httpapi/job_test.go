package httpapi_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// heldVersions lists no versions until it gets a result.
type heldVersions struct {
	*kvfake.Store
	results chan error
}

func (h heldVersions) ListVersions(context.Context, wire.ListVersions) (*wire.VersionPage, error) {
	return &wire.VersionPage{}, <-h.results
}

// Jobs outlast the request timeout, report progress, and are bounded in number.
func TestLongJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := heldVersions{kvfake.New(), make(chan error)}
		api := httpapi.New(store, httpapi.Options{Versions: store})
		answers := make(chan *httptest.ResponseRecorder, 17)
		for range cap(answers) {
			go func() {
				w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/v1/du", nil)
				r.Header.Set("Accept", kvjson.NDJSONType)
				api.ServeHTTP(w, r)
				answers <- w
			}()
		}
		if w := <-answers; w.Code != http.StatusTooManyRequests {
			t.Errorf("one job too many: %d", w.Code)
		}
		time.Sleep(10100 * time.Millisecond)
		progress := strings.Repeat(`{"progress":{"done":0}}`+"\n", 40)
		for last, err := range map[string]error{`{"result":`: nil, `{"error":`: kv.ErrCorrupt} {
			store.results <- err
			if body := (<-answers).Body.String(); !strings.HasPrefix(body, progress+last) {
				t.Errorf("after %v: %s", err, body)
			}
		}
		close(store.results)
	})
}

// compareReplicas is a httpapi.Comparer.
func compareReplicas(context.Context, func(done, all int)) (kv.Comparison, error) {
	problems := []string{"n3 differs from the majority in shard 1"}
	return kv.Comparison{Shards: 2, Nodes: 3, Problems: problems}, nil
}
