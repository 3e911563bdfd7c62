package cli

import (
	"context"
	"log/slog"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvfake"
	"github.com/miruvor/miruvor/internal/kv/kvtest"
	"github.com/miruvor/miruvor/internal/node"
)

// A node gets shards not only when it joins, but also after drain --undo or a move.
func TestNodeThatGetsShardsIsNotCalledJoining(t *testing.T) {
	got := linkState(&kv.NodeStatus{Connected: true, Joining: true})
	if got != "connected, gets shards" {
		t.Errorf("its state is %q", got)
	}
}

// A lost node is being replaced only while a shard has a copy on it.
func TestListTellsWhenLostNodeIsReplaced(t *testing.T) {
	t.Parallel()
	for want, holder := range map[string]kv.NodeID{
		"lost, and being replaced": 2, "lost, and replaced": 1,
	} {
		store := &changedStore{Store: kvfake.New(), change: func(st *kv.Status) {
			st.Nodes = append(st.Nodes, kv.NodeStatus{ID: 2, Name: "n2", Loss: kv.Loss{Lost: true}})
			st.Shards[0].Replicas = []kv.ReplicaStatus{{Node: holder}}
			st.Shards = slices.Insert(st.Shards, 0, kv.ShardStatus{
				ID: kv.SystemShard, Leader: 1, Replicas: []kv.ReplicaStatus{{Node: 1}},
			})
		}}
		server := httptest.NewServer(httpapi.New(store, httpapi.Options{
			Maintainer: store, Nodes: store,
		}))
		_, out, errs := inProcess(t.Context(), "node", "list", "--endpoints", server.URL)
		server.Close()
		if !strings.Contains(out, want) {
			t.Errorf("want %q:\n%s%s", want, out, errs)
		}
	}
}

// changedStore changes the status of a fake.
type changedStore struct {
	*kvfake.Store
	change func(*kv.Status)
}

func (s *changedStore) Status(ctx context.Context) (kv.Status, error) {
	st, err := s.Store.Status(ctx)
	s.change(&st)
	return st, err
}

func (s *changedStore) Statuses(ctx context.Context) ([]kv.StatusAnswer, error) {
	st, err := s.Status(ctx)
	return []kv.StatusAnswer{{Node: st.Node, Status: st}}, err
}

// TestNodeAdmin checks that a node adds and removes others as kv.NodeAdmin promises,
// through its API.
func TestNodeAdmin(t *testing.T) {
	t.Parallel()
	peer, err := freePort()
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	member := node.Member{Name: "n1", Peer: "127.0.0.1:" + peer}
	i, err := startInstance(t.Context(), instanceConfig{node: node.Config{
		Name: member.Name, Listen: member.Peer, AdvertiseClient: listener.Addr().String(),
		Cluster:    node.Cluster{Members: []node.Member{member}, Shards: 1, Replicas: 3},
		Durability: node.DurabilityMemory, Version: "test", Limits: kv.DefaultLimits,
		RequestTimeout: 5 * time.Second, Logger: slog.New(slog.DiscardHandler),
	}}, listener)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := i.stop(0, time.Second); err != nil {
			t.Error(err)
		}
	}()
	if err := i.waitReady(t.Context(), func(string) {}); err != nil {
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
