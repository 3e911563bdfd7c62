package etcdapi

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// strangerRequests has a request for each method, to be sent without signing in. A nil
// request says that the method answers everybody.
var strangerRequests = map[string]proto.Message{
	"KV.Range":       &pb.RangeRequest{Key: []byte("a")},
	"KV.RangeStream": &pb.RangeRequest{Key: []byte("a")},
	"KV.Put":         &pb.PutRequest{Key: []byte("a")},
	"KV.DeleteRange": &pb.DeleteRangeRequest{Key: []byte("a")},
	"KV.Txn":         &pb.TxnRequest{},
	"KV.Compact":     &pb.CompactionRequest{Revision: 1},

	"Watch.Watch": &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte("a")},
	}},

	"Lease.LeaseGrant":      &pb.LeaseGrantRequest{TTL: 10},
	"Lease.LeaseRevoke":     &pb.LeaseRevokeRequest{ID: 7},
	"Lease.LeaseKeepAlive":  &pb.LeaseKeepAliveRequest{ID: 7},
	"Lease.LeaseTimeToLive": &pb.LeaseTimeToLiveRequest{ID: 7},
	"Lease.LeaseLeases":     &pb.LeaseLeasesRequest{},

	"Cluster.MemberAdd":     &pb.MemberAddRequest{PeerURLs: []string{"http://127.0.0.1:1"}},
	"Cluster.MemberRemove":  &pb.MemberRemoveRequest{ID: 1},
	"Cluster.MemberUpdate":  &pb.MemberUpdateRequest{ID: 1, PeerURLs: []string{"http://[::1]:1"}},
	"Cluster.MemberList":    &pb.MemberListRequest{},
	"Cluster.MemberPromote": &pb.MemberPromoteRequest{ID: 1},

	"Maintenance.Alarm":      &pb.AlarmRequest{},
	"Maintenance.Status":     &pb.StatusRequest{},
	"Maintenance.Defragment": &pb.DefragmentRequest{},
	"Maintenance.Hash":       &pb.HashRequest{},
	"Maintenance.HashKV":     &pb.HashKVRequest{},
	"Maintenance.Snapshot":   &pb.SnapshotRequest{},
	"Maintenance.MoveLeader": &pb.MoveLeaderRequest{TargetID: 1},
	"Maintenance.Downgrade":  &pb.DowngradeRequest{},

	"Auth.AuthStatus":         nil,
	"Auth.Authenticate":       nil,
	"Auth.AuthEnable":         &pb.AuthEnableRequest{},
	"Auth.AuthDisable":        &pb.AuthDisableRequest{},
	"Auth.UserAdd":            &pb.AuthUserAddRequest{Name: "u", Password: "p"},
	"Auth.UserGet":            &pb.AuthUserGetRequest{Name: "root"},
	"Auth.UserList":           &pb.AuthUserListRequest{},
	"Auth.UserDelete":         &pb.AuthUserDeleteRequest{Name: "root"},
	"Auth.UserChangePassword": &pb.AuthUserChangePasswordRequest{Name: "root", Password: "p"},
	"Auth.UserGrantRole":      &pb.AuthUserGrantRoleRequest{User: "root", Role: "r"},
	"Auth.UserRevokeRole":     &pb.AuthUserRevokeRoleRequest{Name: "root", Role: "root"},
	"Auth.RoleAdd":            &pb.AuthRoleAddRequest{Name: "s"},
	"Auth.RoleGet":            &pb.AuthRoleGetRequest{Role: "root"},
	"Auth.RoleList":           &pb.AuthRoleListRequest{},
	"Auth.RoleDelete":         &pb.AuthRoleDeleteRequest{Role: "root"},
	"Auth.RoleGrantPermission": &pb.AuthRoleGrantPermissionRequest{
		Name: "root", Perm: &authpb.Permission{Key: []byte("a")},
	},
	"Auth.RoleRevokePermission": &pb.AuthRoleRevokePermissionRequest{Role: "root"},

	"Lock.Lock":         &v3lockpb.LockRequest{Name: []byte("a")},
	"Lock.Unlock":       &v3lockpb.UnlockRequest{Key: []byte("a")},
	"Election.Campaign": &v3electionpb.CampaignRequest{Name: []byte("a"), Lease: 7},
	"Election.Leader":   &v3electionpb.LeaderRequest{Name: []byte("a")},
	"Election.Observe":  &v3electionpb.LeaderRequest{Name: []byte("a")},
	"Election.Proclaim": &v3electionpb.ProclaimRequest{Leader: leaderA},
	"Election.Resign":   &v3electionpb.ResignRequest{Leader: leaderA},

	"Health.Check": nil,
	"Health.List":  nil,
	"Health.Watch": nil,
}

var leaderA = &v3electionpb.LeaderKey{Name: []byte("a"), Key: []byte("a/7"), Rev: 2, Lease: 7}

// TestStrangers: once authentication is enabled, each method of each service refuses
// those who have not signed in, or is open on purpose. A new method fails here first.
func TestStrangers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := kvfake.New()
		users := auth.NewKeeper(store, slog.New(slog.DiscardHandler), auth.Policy{BcryptCost: 4})
		defer users.Close()
		synctest.Wait()
		for _, change := range []auth.Change{
			auth.AddUser("root", nil), auth.GrantRole("root", auth.Root), auth.Enable([]byte("k")),
		} {
			if err := users.Change(auth.AsNode(t.Context()), change); err != nil {
				t.Fatal(err)
			}
		}
		guard := auth.NewGuard(store, users)
		var methods methodList
		New(Options{Store: guard, Maintainer: guard, Nodes: guard, Users: users}).Register(&methods)
		for i := range methods {
			m := &methods[i]
			service := m.name[:strings.LastIndexByte(m.name, '.')]
			name := m.name[strings.LastIndexByte(service, '.')+1:]
			request, known := strangerRequests[name]
			switch {
			case !known:
				t.Errorf("who may call %s? The test does not say", m.name)
			case request != nil:
				expectRefusal(t, m, request)
			}
		}
	})
}

// expectRefusal sends a request without credentials.
func expectRefusal(t *testing.T, m *methodHandler, request proto.Message) {
	t.Helper()
	data, err := proto.Marshal(request)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), clientPatience)
	defer cancel()
	s := &fuzzStream{t: t, ctx: ctx, in: [][]byte{data}, output: m.output}
	err = m.call(s)
	refusal := fmt.Sprint(err)
	if len(s.out) == 1 { // as in etcd, a watch is refused by its own response
		if watch, ok := s.out[0].(*pb.WatchResponse); ok && watch.Canceled {
			refusal, s.out = watch.CancelReason, nil
		}
	}
	if !strings.Contains(refusal, rpctypes.ErrorDesc(rpctypes.ErrGRPCUserEmpty)) || len(s.out) > 0 {
		t.Errorf("%s answers a stranger: %v, %v", m.name, s.out, err)
	}
}
