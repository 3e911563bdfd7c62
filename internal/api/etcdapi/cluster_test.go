package etcdapi_test

import (
	"context"
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// Only a linearizable list needs the current map.
func TestMemberListIfRefreshFails(t *testing.T) {
	store := kvfake.New()
	client := pb.NewClusterClient(serve(t, etcdapi.Options{
		Store: store, Maintainer: store,
		RefreshMap: func(context.Context) error { return kv.ErrNoLeader },
	}))
	if _, err := client.MemberList(t.Context(), &pb.MemberListRequest{}); err != nil {
		t.Errorf("serializable: %v", err)
	}
	_, err := client.MemberList(t.Context(), &pb.MemberListRequest{Linearizable: true})
	if !errors.Is(rpctypes.Error(err), rpctypes.ErrNoLeader) {
		t.Errorf("linearizable: %v", err)
	}
}

// leaderlessStore can't serve reads.
type leaderlessStore struct{ *kvfake.Store }

// Range implements kv.Store.
func (leaderlessStore) Range(context.Context, kv.RangeRequest) (kv.RangeResponse, error) {
	return kv.RangeResponse{}, kv.ErrNoLeader
}

// fixedMembers has a given status, and removes nobody.
type fixedMembers struct {
	*kvfake.Store
	nodes []kv.NodeStatus
}

// Status implements kv.Store.
func (s fixedMembers) Status(context.Context) (kv.Status, error) {
	return kv.Status{Nodes: s.nodes}, nil
}

// RemoveNode implements kv.NodeAdmin.
func (fixedMembers) RemoveNode(context.Context, kv.NodeID) error { return nil }

func TestStrictReconfigNeedsSteadyQuorum(t *testing.T) {
	for name, c := range map[string]struct {
		strict, justConnected bool
		remove                uint64
		want                  error
	}{
		"steady":         {strict: true, remove: 2},
		"just connected": {true, true, 2, rpctypes.ErrUnhealthy},
		"not strict":     {justConnected: true, remove: 2},
		"a member down":  {strict: true, justConnected: true, remove: 3},
		"a learner":      {strict: true, justConnected: true, remove: 4},
	} {
		store := fixedMembers{kvfake.New(), []kv.NodeStatus{
			{ID: 1, Name: "a", Connected: true},
			{ID: 2, Name: "b", Connected: true},
			{ID: 3, Name: "c"},
			{ID: 4, Name: "d", Connected: true, Learner: true},
		}}
		store.nodes[1].JustConnected = c.justConnected
		client := pb.NewClusterClient(serve(t, etcdapi.Options{
			Store: store, Maintainer: store, Nodes: store, StrictReconfig: c.strict,
		}))
		_, err := client.MemberRemove(t.Context(), &pb.MemberRemoveRequest{ID: c.remove})
		if !errors.Is(rpctypes.Error(err), c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
