package httpapi_test

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// Of several puts of a lock, only the one that succeeds leaves a lease.
func TestPutWithTTL(t *testing.T) {
	store := kvfake.New()
	api := httpapi.New(store, httpapi.Options{})
	put := func(query string, want int) http.Header {
		w := httptest.NewRecorder()
		r := httptest.NewRequest(http.MethodPut, "/v1/kv/lock?"+query, nil)
		r.Header.Set("If-None-Match", "*")
		if api.ServeHTTP(w, r); w.Code != want {
			t.Errorf("%s: %d %s", query, w.Code, w.Body)
		}
		return w.Header()
	}
	id, _ := strconv.ParseInt(put("ttl=10m", http.StatusCreated).Get(kvjson.Lease), 10, 64)
	put("ttl=600", http.StatusPreconditionFailed)
	for _, wrong := range []string{"ttl=0", "ttl=soon", "ttl=60&lease=1"} {
		put(wrong, http.StatusBadRequest)
	}
	lease, err := store.LeaseTimeToLive(t.Context(), kv.LeaseID(id), true)
	if err != nil || lease.TTL < 500 || lease.TTL > 600 || len(lease.Keys) != 1 {
		t.Errorf("%+v, %v", lease, err)
	}
	if list, err := store.Leases(t.Context()); err != nil || len(list.IDs) != 1 {
		t.Errorf("%+v, %v", list, err)
	}
}
