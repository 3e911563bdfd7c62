package server

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"testing"

	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/server/config"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

func TestLongPreparationIsAlive(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	expect := func(path string, want int) {
		got, err := client.Get("http://" + listener.Addr().String() + path)
		if err != nil || got.Body.Close() != nil || got.StatusCode != want {
			t.Errorf("%s: %v, %v", path, got, err)
		}
	}
	o := on(listener)
	o.Prepare = func(context.Context, *node.Config) error {
		expect("/livez", http.StatusOK)
		expect("/readyz", http.StatusServiceUnavailable)
		return nil
	}
	c := &config.Resolved{Node: node.Config{Logger: slog.New(slog.DiscardHandler)}}
	if err := o.prepare(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	defer o.Listeners.Close()
	go func() { _ = http.Serve(o.Listeners.Clients[0], http.NotFoundHandler()) }()
	expect("/livez", http.StatusNotFound)
}
