package etcdapi_test

import (
	"context"
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvfake"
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

// A node of an earlier version answers a refresh even if it does not lead.
func TestMemberListNeedsMajorityDuringUpgrade(t *testing.T) {
	store := kvfake.New()
	client := pb.NewClusterClient(serve(t, etcdapi.Options{
		Store: leaderlessStore{store}, Maintainer: store, RefreshMap: store.RefreshMap,
	}))
	_, err := client.MemberList(t.Context(), &pb.MemberListRequest{Linearizable: true})
	if !errors.Is(rpctypes.Error(err), rpctypes.ErrNoLeader) {
		t.Errorf("the list gives %v, want no leader", err)
	}
}
