package server

import (
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/server/config"
	"github.com/miruvor/miruvor/internal/testing/kvtest"
	"github.com/miruvor/miruvor/internal/testing/processes"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

func TestMain(m *testing.M) {
	suite.Tune()
	m.Run()
}

// TestNodeAdmin checks that a node adds and removes others as kv.NodeAdmin promises,
// through its API.
func TestNodeAdmin(t *testing.T) {
	t.Parallel()
	peer, err := processes.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	member := node.Member{Name: "n1", Peer: peer}
	s, err := Start(t.Context(), &config.Resolved{Node: node.Config{
		Name: member.Name, Listen: member.Peer, AdvertiseClient: listener.Addr().String(),
		Cluster:    node.Cluster{Members: []node.Member{member}, Shards: 1, Replicas: 3},
		Durability: node.DurabilityMemory, Version: "test", Limits: kv.DefaultLimits,
		RequestTimeout: 5 * time.Second, Logger: slog.New(slog.DiscardHandler),
	}}, on(listener))
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := s.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	}()
	if err := s.WaitReady(t.Context(), func(string) {}); err != nil {
		t.Fatal(err)
	}
	client, err := httpclient.New(httpclient.Options{
		Endpoints: []string{listener.Addr().String()},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	kvtest.RunNodeAdmin(t, client)
}
