package ctl

import (
	"context"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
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
