package server

import (
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/auth"
)

// TestRoundTripsOfUserChanges checks that a follower asks the leader three times for a change:
// whether the cluster is fenced, to write, and for what was written.
func TestRoundTripsOfUserChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, ctx := pb.NewAuthClient(startDistant(t, "quorum", 1).conns[1]), t.Context()
		last := time.Now()
		check := func(resp any, err error) {
			if took := time.Since(last); err != nil || tripsIn(took) != 6 {
				t.Errorf("%T after %v: %v", resp, took, err)
			}
			last = time.Now()
		}
		check(client.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: "root"}))
		check(client.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "root", Password: "secret"}))
		check(client.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}))
		last = last.Add(auth.ViewTTL - 2*roundTrip) // the last read is within that wait
		check(client.AuthEnable(ctx, &pb.AuthEnableRequest{}))
	})
}

// TestUserChangesFromOutdatedViews changes roles at nodes that have not seen the change before.
// None may be refused or lost for that.
func TestUserChangesFromOutdatedViews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, ctx := startDistant(t, "quorum", 1), t.Context()
		check := func(resp any, err error) {
			if err != nil {
				t.Fatalf("%T: %v", resp, err)
			}
		}
		one, other := pb.NewAuthClient(d.conns[0]), pb.NewAuthClient(d.conns[1])
		for range 3 {
			check(one.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: "a"}))
			check(other.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: "b"}))
			check(one.RoleDelete(ctx, &pb.AuthRoleDeleteRequest{Role: "b"}))
			check(other.RoleDelete(ctx, &pb.AuthRoleDeleteRequest{Role: "a"}))
		}
	})
}
