package server_test

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

func TestPrefixKeepsItsHistoryAndLeases(t *testing.T) {
	l, keys := newLandlord(t), kv.PrefixRange([]byte("/a/"))
	root, _ := l.signIn("root")
	l.put("/a/2", "/a/1", "/b/1", "/a/3", "/a/1", "/b/2") // revisions 2 to 7
	must(l.Compact(t.Context(), 5))
	lease := must(l.LeaseGrant(t.Context(), kv.LeaseGrantRequest{TTL: 600}))
	must(kv.Put(t.Context(), l, kv.PutRequest{Key: []byte("/a/held"), Lease: lease.ID}))
	read := func() (all [][]kv.KeyValue) {
		for at := kv.Revision(5); at <= 8; at++ {
			req := kv.RangeRequest{Range: keys, Revision: at}
			all = append(all, must(l.Range(t.Context(), req)).KVs)
		}
		return all
	}
	watch := func() pb.Watch_WatchClient {
		req := &pb.WatchCreateRequest{Key: keys.Start, RangeEnd: keys.End, StartRevision: 9}
		stream := must(pb.NewWatchClient(l.conn).Watch(root))
		create := &pb.WatchRequest_CreateRequest{CreateRequest: req}
		must(0, stream.Send(&pb.WatchRequest{RequestUnion: create}))
		must(stream.Recv())
		return stream
	}
	before, old := read(), watch()

	l.addPrefix("a")
	if r, err := old.Recv(); status.Code(err) != codes.Unavailable {
		t.Fatalf("the old watch gets %v, %v", r, err)
	}
	if after := read(); !reflect.DeepEqual(before, after) {
		t.Errorf("the tenant has\n%v, want\n%v", after, before)
	}
	user, _ := l.signIn("a")
	must(pb.NewLeaseClient(l.conn).LeaseRevoke(user, &pb.LeaseRevokeRequest{ID: int64(lease.ID)}))
	if e := must(watch().Recv()).Events; len(e) != 1 || e[0].Kv.ModRevision != 9 {
		t.Errorf("the resumed watch gets %v", e)
	}
}

func TestLeaseOnBothSidesStopsClaim(t *testing.T) {
	l := newLandlordWith(t, false)
	lease := must(l.LeaseGrant(t.Context(), kv.LeaseGrantRequest{TTL: 600}))
	for _, key := range []string{"/a/1", "/b/1"} {
		must(kv.Put(t.Context(), l, kv.PutRequest{Key: []byte(key), Lease: lease.ID}))
	}
	l.addPrefix("a")
	claim := kvjson.TenantRequest{Name: "shop", Prefix: "/a/"}
	_, err := l.CreateTenant(t.Context(), claim)
	if !strings.Contains(fmt.Sprint(err), `"/b/1"`) || len(must(l.Tenants(t.Context()))) > 0 {
		t.Fatalf("the claim: %v", err)
	}
	l.put("/b/1")
	must(l.CreateTenant(t.Context(), claim))
	for tenant, key := range map[string]string{"shop": "/a/1", "default": "/b/1"} {
		all := must(l.Range(httpclient.InTenant(t.Context(), tenant), kv.RangeRequest{})).KVs
		if len(all) != 1 || string(all[0].Key) != key {
			t.Errorf("%s has %v", tenant, all)
		}
	}
}

// A waiter keeps its place. Root can't use the tenant's copy of a lease, which it would not renew.
func TestLockAcrossClaim(t *testing.T) {
	l := newLandlordWith(t, false)
	l.addPrefix("a")
	user, _ := l.signIn("a")
	locks := v3lockpb.NewLockClient(l.conn)
	grant := func() kv.LeaseID {
		return must(l.LeaseGrant(t.Context(), kv.LeaseGrantRequest{TTL: 600})).ID
	}
	lock := func() (*v3lockpb.LockResponse, error) {
		return locks.Lock(user, &v3lockpb.LockRequest{Name: []byte("/a/l"), Lease: int64(grant())})
	}
	held, roots, got := must(lock()), grant(), make(chan error, 1)
	go func() {
		_, err := lock()
		got <- err
	}()
	for len(must(l.Range(t.Context(), kv.RangeRequest{})).KVs) < 2 {
		<-time.After(time.Millisecond)
	}
	must(l.CreateTenant(t.Context(), kvjson.TenantRequest{Name: "a", Prefix: "/a/"}))
	must(locks.Unlock(user, &v3lockpb.UnlockRequest{Key: held.Key}))
	if err := <-got; err != nil {
		t.Errorf("the waiter: %v", err)
	}
	_, err := kv.Put(t.Context(), l, kv.PutRequest{Key: []byte("/a/r"), Lease: roots})
	if !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("root's put: %v", err)
	}
}
