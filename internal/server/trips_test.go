package server

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/trips"
)

// tripsMax has the round trips of requests at the leader and at a follower, with one shard.
var tripsMax = map[string]map[string][2]int{
	"put":                       {"quorum": {1, 2}, "lease": {1, 2}},
	"put with a new lease":      {"quorum": {1, 2}, "lease": {1, 2}},
	"get":                       {"quorum": {1, 2}, "lease": {0, 1}},
	"list":                      {"quorum": {1, 2}, "lease": {0, 1}},
	"transaction":               {"quorum": {1, 2}, "lease": {1, 2}},
	"grant":                     {"quorum": {1, 2}, "lease": {1, 2}},
	"keep-alive":                {"quorum": {1, 2}, "lease": {1, 2}},
	"keep-alive, again at once": {"quorum": {1, 2}, "lease": {0, 1}},
	"revoke":                    {"quorum": {5, 6}, "lease": {5, 6}},
	"revoke, users":             {"quorum": {7, 10}, "lease": {5, 8}},
	"lock with a new lease":     {"quorum": {1, 2}, "lease": {1, 2}},
	"sign-in":                   {"quorum": {1, 2}, "lease": {0, 1}},
	"300 watches":               {"quorum": {0, 0}, "lease": {0, 0}},
}

func tripsIn(d time.Duration) int { return int(d.Round(roundTrip) / roundTrip) }

func TestRoundTrips(t *testing.T) {
	suite.SkipIfQuick(t)
	for _, mode := range []string{"quorum", "lease"} {
		t.Run(mode, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := startDistant(t, mode, 1)
				d.checkTrips(t, mode, false)
				if err := trips.NewClient(d.conns[0]).EnableUsers(t.Context()); err != nil {
					t.Fatal(err)
				}
				d.checkTrips(t, mode, true)
			})
		})
	}
}

func (d *distant) checkTrips(t *testing.T, mode string, users bool) {
	for i, role := range []string{"the leader", "a follower"} {
		latencies, err := trips.NewClient(d.conns[i]).Time(t.Context(), users, 2)
		if err != nil {
			t.Fatal(err)
		}
		for name, took := range latencies {
			if users && tripsMax[name+", users"] != nil {
				name += ", users"
			}
			if most := tripsMax[name][mode][i]; tripsIn(slices.Max(took)) > most {
				t.Errorf("%s at %s, users %t: took %v, want %d round trips", name, role, users,
					took, most)
			}
		}
	}
}

// TestUsersAtADistance checks that a follower's users do not expire between two polls, and that the
// requests of health checks take no longer than a get.
func TestUsersAtADistance(t *testing.T) {
	const far = 700 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		d := startDistant(t, "quorum", 1)
		conn := d.conns[1]
		usersErr := trips.NewClient(conn).EnableUsers(t.Context())
		ctx, err := trips.NewClient(conn).SignIn(t.Context())
		if err := errors.Join(usersErr, err); err != nil {
			t.Fatal(err)
		}
		d.moveApart(far)
		last := time.Now()
		check := func(resp any, err error) {
			if took := time.Since(last); err != nil || took > far*5/2 {
				t.Errorf("%T after %v: %v", resp, took, err)
			}
			last = time.Now()
		}
		for range 3 {
			check(pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("app/a")}))
			check(pb.NewMaintenanceClient(conn).Alarm(ctx, &pb.AlarmRequest{}))
			check(pb.NewClusterClient(conn).MemberList(ctx,
				&pb.MemberListRequest{Linearizable: true}))
			check(trips.NewClient(conn).SignIn(t.Context()))
		}
	})
}

// TestWatchesNeedNoLeader creates and cancels watches at a follower, before and after it is cut
// off. They begin after the write that it has acknowledged.
func TestWatchesNeedNoLeader(t *testing.T) {
	for shards, limit := range map[int]time.Duration{1: 0, 3: time.Second} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := startDistant(t, "quorum", shards)
				put, err := pb.NewKVClient(d.conns[2]).Put(t.Context(),
					&pb.PutRequest{Key: []byte("key")})
				if err != nil {
					t.Fatal(err)
				}
				for range 2 {
					began := time.Now()
					createAndCancel(t, pb.NewWatchClient(d.conns[2]), put.Header.Revision)
					if took := time.Since(began); took > limit {
						t.Errorf("cut off %t: took %v", d.link.IsCut.Load(), took)
					}
					d.link.IsCut.Store(true)
					time.Sleep(5 * time.Second)
				}
			})
		})
	}
}

func createAndCancel(t *testing.T, client pb.WatchClient, revision int64) {
	stream, err := client.Watch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for id := range int64(50) {
		for i, req := range []*pb.WatchRequest{
			{RequestUnion: &pb.WatchRequest_CreateRequest{
				CreateRequest: &pb.WatchCreateRequest{Key: []byte("key")},
			}},
			{RequestUnion: &pb.WatchRequest_CancelRequest{
				CancelRequest: &pb.WatchCancelRequest{WatchId: id},
			}},
		} {
			_ = stream.Send(req) // Recv has the error
			resp, err := stream.Recv()
			if err != nil || resp.Canceled != (i == 1) || resp.Header.Revision != revision {
				t.Fatalf("%v: got %v, %v; want revision %d", req, resp, err, revision)
			}
		}
	}
}

// TestLocalCheckOfLease checks that a user may not use a lease with a key of root, although each
// node looks at its own replica first.
func TestLocalCheckOfLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, ctx := startDistant(t, "quorum", 1), t.Context()
		leader := d.conns[0]
		_, grantErr := pb.NewLeaseClient(leader).LeaseGrant(ctx,
			&pb.LeaseGrantRequest{ID: 1, TTL: 60})
		_, putErr := pb.NewKVClient(leader).Put(ctx, &pb.PutRequest{Key: []byte("root"), Lease: 1})
		usersErr := trips.NewClient(leader).EnableUsers(ctx)
		ctx, err := trips.NewClient(leader).SignIn(ctx)
		if err := errors.Join(grantErr, putErr, usersErr, err); err != nil {
			t.Fatal(err)
		}
		for i, conn := range d.conns {
			_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("app/a"), Lease: 1})
			if !errors.Is(err, rpctypes.ErrGRPCPermissionDenied) {
				t.Errorf("node %d: got %v", i+1, err)
			}
		}
	})
}
