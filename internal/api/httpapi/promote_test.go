package httpapi_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// slowPromoter compares keys for longer than any timeout of the server.
type slowPromoter struct{}

func (slowPromoter) Promote(ctx context.Context, _ follow.Request) (follow.Result, error) {
	sched.RealTime{}.Sleep(ctx, 2*time.Hour)
	return follow.Result{State: kv.Primary}, ctx.Err()
}

func TestLongPromotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := httpapi.New(kvfake.New(), httpapi.Options{Promoter: slowPromoter{}})
		address := virtual.Serve(t, httpapi.NewServer(api, slog.New(slog.DiscardHandler)))
		client, err := httpclient.New(httpclient.Options{
			Endpoints: []string{address}, Transport: virtual.Transport(t),
		})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := client.Promote(t.Context(), follow.Request{}); got.State != kv.Primary {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}
