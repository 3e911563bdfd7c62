package server_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

func TestPrefixKeepsItsHistoryAndLeases(t *testing.T) {
	virtual.Test(t, testPrefixKeepsItsHistoryAndLeases)
}

func testPrefixKeepsItsHistoryAndLeases(t *testing.T) {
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
	virtual.Test(t, testLeaseOnBothSidesStopsClaim)
}

func testLeaseOnBothSidesStopsClaim(t *testing.T) {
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
func TestLockAcrossClaim(t *testing.T) { virtual.Test(t, testLockAcrossClaim) }

func testLockAcrossClaim(t *testing.T) {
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

// The next user of a prefix reads nothing of the last, whether it gets a tenant or not.
func TestHistoryOfDeletedTenant(t *testing.T) { virtual.Test(t, testHistoryOfDeletedTenant) }

func testHistoryOfDeletedTenant(t *testing.T) {
	l, keys := newLandlordWith(t, false), kv.PrefixRange([]byte("/a/"))
	claim := kvjson.TenantRequest{Name: "a", Prefix: "/a/"}
	l.put("/a/secret", "/b/1") // revisions 2 and 3; 4 deletes the old copy
	l.addPrefix("a")
	must(l.CreateTenant(t.Context(), claim))
	must(0, l.DeleteTenant(t.Context(), "a"))
	must(l.PutUser(t.Context(), kvjson.User{Name: "b", Password: new("b"), Grant: []string{"a"}}))
	l.put("/a/new")
	next, _ := l.signIn("b")
	old := &pb.RangeRequest{Key: keys.Start, RangeEnd: keys.End, Revision: 2}
	lastWrite := kv.TxnRequest{Compares: []kv.Compare{
		{Key: []byte("/a/secret"), Target: kv.CompareMod, Number: 4, Tombstone: true},
	}}
	client := l.clientAs(httpclient.Options{User: "b", Password: "b"})
	defer client.Close()
	watch := func(from int64) (r *pb.WatchResponse) {
		stream := must(pb.NewWatchClient(l.conn).Watch(next))
		req := &pb.WatchCreateRequest{Key: keys.Start, RangeEnd: keys.End, StartRevision: from}
		create := &pb.WatchRequest_CreateRequest{CreateRequest: req}
		must(0, stream.Send(&pb.WatchRequest{RequestUnion: create}))
		for !r.GetCanceled() && len(r.GetEvents()) == 0 {
			r = must(stream.Recv())
		}
		return r
	}
	check := func(where string) {
		if r, err := pb.NewKVClient(l.conn).Range(next, old); status.Code(err) != codes.OutOfRange {
			t.Errorf("a range in %s: %v, %v", where, r, err)
		}
		if r := watch(2); r.CompactRevision < 4 {
			t.Errorf("an old watch in %s: %v", where, r)
		}
		if r := watch(4); len(r.Events) != 1 || string(r.Events[0].Kv.Key) != "/a/new" {
			t.Errorf("a watch from the floor in %s: %v", where, r)
		}
		if text := l.get("b", "/v1/history?prefix=/a/"); strings.Contains(text, "secret") ||
			!strings.Contains(text, "/a/new") {
			t.Errorf("the history in %s: %s", where, text)
		}
		r, err := client.Txn(t.Context(), lastWrite)
		if r.Succeeded || err != nil && !errors.Is(err, kv.ErrCompacted) {
			t.Errorf("a compare with the last write in %s: %v, %v", where, r, err)
		}
	}
	check("default")
	if r := must(l.Range(t.Context(), kv.RangeRequest{Revision: 3})); len(r.KVs) != 2 {
		t.Errorf("root reads %v", r.KVs)
	}
	must(l.CreateTenant(t.Context(), claim))
	check("a new tenant")
}

func TestClaimWaitsForAnImport(t *testing.T) { virtual.Test(t, testClaimWaitsForAnImport) }

func testClaimWaitsForAnImport(t *testing.T) {
	l := newLandlord(t)
	l.put(kv.ImportMarks, "/a/1")
	l.addPrefix("a")
	l.awaitFinding(verdict.TenantJobFailed)
	st := must(l.Status(t.Context())).Tenants
	if !strings.Contains(fmt.Sprint(st.Failures), `tenant of "/a/": an import`) {
		t.Fatalf("the status: %+v", st)
	}
	// An import that ends, or is abandoned, deletes its mark.
	mark := kv.DeleteRequest{Range: kv.PointRange([]byte(kv.ImportMarks))}
	must(l.Txn(t.Context(), kv.TxnRequest{Success: []kv.Op{{Delete: &mark}}}))
	l.awaitAllWell()
	must(l.Tenant(t.Context(), "a"))
}

func TestRefusedClaims(t *testing.T) { virtual.Test(t, testRefusedClaims) }

func testRefusedClaims(t *testing.T) {
	l := newLandlordWith(t, false)
	l.addPrefix("a")
	for _, key := range []string{"/a/1", "/a/2"} {
		must(kv.Put(t.Context(), l, kv.PutRequest{Key: []byte(key), Value: make([]byte, 1<<20)}))
	}
	refuses := func(why string, with kvjson.TenantChange) {
		claim := kvjson.TenantRequest{Name: "a", Prefix: "/a/", TenantChange: with}
		if _, err := l.CreateTenant(t.Context(), claim); !strings.Contains(fmt.Sprint(err), why) {
			t.Errorf("got %v, want %q", err, why)
		}
	}
	refuses("brings its keys and users", kvjson.TenantChange{Users: []string{"a"}})
	refuses("exceed the quota", kvjson.TenantChange{QuotaBytes: new(int64(1 << 20))})
	l.put("/a/" + strings.Repeat("k", kv.ShortKeyBytes))
	refuses("is too long", kvjson.TenantChange{})
	if n := must(l.Range(t.Context(), kv.RangeRequest{CountOnly: true})).Count; n != 3 {
		t.Errorf("the default tenant has %d keys", n)
	}
	const failed = `miruvor_tenant_jobs_total{kind="claim",result="failed"} 2`
	if !strings.Contains(l.get("root", "/metrics"), failed) {
		t.Errorf("the metrics lack %s", failed)
	}
}

// get returns the answer to a user's HTTP request.
func (l *landlord) get(user, path string) string {
	url := "http://" + user + ":" + user + "@" + l.config.Client + path
	req := must(http.NewRequestWithContext(l.t.Context(), http.MethodGet, url, nil))
	req.Close = true
	resp := send(l.t, req)
	defer resp.Body.Close()
	return string(must(io.ReadAll(resp.Body)))
}
