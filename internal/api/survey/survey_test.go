package survey

import (
	"context"
	"errors"
	"net"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// TestOneHungNodeDelaysNothing asks two nodes, one of which accepts connections and
// never answers.
func TestOneHungNodeDelaysNothing(t *testing.T) {
	server := httptest.NewServer(httpapi.New(kvfake.New(), httpapi.Options{}))
	defer server.Close()
	hung, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer hung.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	views := ask(ctx, []string{hung.Addr().String(), server.Listener.Addr().String()},
		httpclient.Options{})
	if !errors.Is(views[0].Err, errHangs) || views[1].Err != nil || ctx.Err() != nil {
		t.Errorf("the hung node: %v, the other: %v, %v", views[0].Err, views[1].Err, ctx.Err())
	}
}

func TestSaturatedClusterGetsMoreTime(t *testing.T) {
	for latency, want := range map[time.Duration]time.Duration{
		time.Millisecond: time.Second, 150 * time.Millisecond: 3 * time.Second,
		time.Minute: 5 * time.Second,
	} {
		answers := make([]kv.StatusAnswer, 2)
		answers[1].Status.Calls = &kv.Calls{Shards: []kv.ShardCalls{{}, {Latency: latency}}}
		if got := patience(answers); got != want {
			t.Errorf("calls of %v: %v, want %v", latency, got, want)
		}
	}
}
