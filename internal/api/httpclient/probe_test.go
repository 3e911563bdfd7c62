package httpclient_test

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// freezesAtRequest answers probes until it gets another request, and then nothing.
func freezesAtRequest(t *testing.T) http.HandlerFunc {
	var frozen atomic.Bool
	return func(_ http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodOptions || frozen.Load() {
			frozen.Store(true)
			<-t.Context().Done()
		}
	}
}

func patientClient(t *testing.T, first http.HandlerFunc) *httpclient.Client {
	c, err := httpclient.New(httpclient.Options{
		Endpoints: []string{
			virtual.Serve(t, &http.Server{Handler: first}),
			virtual.Serve(t, &http.Server{Handler: http.HandlerFunc(works)}),
		},
		Transport: virtual.Transport(t), Patience: time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestReadLeavesNodeThatFreezes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if err := read(ctx, patientClient(t, freezesAtRequest(t))); err != nil {
			t.Error(err)
		}
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://proxy/v1/kv/k", nil)
		resp, err := patientClient(t, freezesAtRequest(t)).RoundTrip(req)
		if err != nil || resp.Body.Close() != nil {
			t.Errorf("through the proxy: %v", err)
		}
	})
}

func TestWriteStaysWithNodeThatFreezes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := patientClient(t, freezesAtRequest(t))
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if err := write(ctx, c); !errors.Is(err, kv.ErrUncertain) {
			t.Errorf("got %v, want an uncertain outcome", err)
		}
	})
}
