package server_test

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// landlord is a cluster with prefix-tenants, whose client is root. Passwords equal the names.
type landlord struct {
	*cluster
	conn *grpc.ClientConn
}

func newLandlord(t *testing.T) *landlord { return newLandlordWith(t, true) }

func newLandlordWith(t *testing.T, prefixTenants bool) *landlord {
	c := newCluster(t, "host")
	c.config.PrefixTenants, c.config.SlowRequest = prefixTenants, 1
	return landlordOf(c.start())
}

// landlordOf enables authentication.
func landlordOf(c *cluster) *landlord {
	t := c.t
	l := &landlord{c, c.dialGRPC()}
	t.Cleanup(func() { _ = l.conn.Close() })
	l.addUser("root")
	must(0, c.SetAuth(t.Context(), true))
	c.Close()
	c.Client = c.clientAs(httpclient.Options{User: "root", Password: "root"})
	return l
}

// addUser adds a user with the role of the same name.
func (l *landlord) addUser(name string) {
	must(l.PutUser(l.t.Context(), kvjson.User{Name: name, Password: &name, Grant: []string{name}}))
}

// addPrefix makes a tenant of /name/.
func (l *landlord) addPrefix(name string) {
	role := kvjson.Role{Name: name}
	text := `{"permissions":[{"prefix":"/` + name + `/","access":"readwrite"}]}`
	must(0, json.Unmarshal([]byte(text), &role))
	must(l.PutRole(l.t.Context(), role))
	l.addUser(name)
}

func (l *landlord) signIn(user string) (ctx context.Context, token string) {
	req := &pb.AuthenticateRequest{Name: user, Password: user}
	token = must(pb.NewAuthClient(l.conn).Authenticate(l.t.Context(), req)).Token
	return metadata.AppendToOutgoingContext(l.t.Context(), "token", token), token
}

// TestWatchesOfSeveralTenants: on root's one stream, each watch has its tenant's revisions.
func TestWatchesOfSeveralTenants(t *testing.T) { virtual.Test(t, testWatchesOfSeveralTenants) }

func testWatchesOfSeveralTenants(t *testing.T) {
	l := newLandlord(t)
	l.addPrefix("a")
	l.addPrefix("b")
	l.put("/a/1", "/a/2", "/a/3", "/b/1")
	ctx, _ := l.signIn("root")
	stream := must(pb.NewWatchClient(l.conn).Watch(ctx))
	for _, prefix := range []string{"/a/", "/b/", "other", "/"} {
		keys := kv.PrefixRange([]byte(prefix))
		must(0, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: keys.Start, RangeEnd: keys.End},
		}}))
	}
	for id, want := range []int64{4, 2, 1} {
		if r := must(stream.Recv()); r.WatchId != int64(id) || r.Header.Revision != want {
			t.Fatalf("watch %d begins with %v", id, r)
		}
	}
	if r := must(stream.Recv()); !strings.Contains(r.CancelReason, `tenants "a" and "b"`) {
		t.Fatalf("a watch across tenants: %v", r)
	}
	l.put("/b/2")
	if r := must(stream.Recv()); r.WatchId != 1 || len(r.Events) != 1 {
		t.Fatalf("the event: %v", r)
	}
	must(0, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{
		ProgressRequest: &pb.WatchProgressRequest{},
	}}))
	progress := map[int64]int64{}
	for range 3 {
		r := must(stream.Recv())
		progress[r.WatchId] = r.Header.Revision
	}
	if !maps.Equal(progress, map[int64]int64{0: 4, 1: 3, 2: 1}) {
		t.Errorf("progress by watch: %v", progress)
	}
}

// A tenant's backup has its name.
func TestBackupNamesItsTenant(t *testing.T) { virtual.Test(t, testBackupNamesItsTenant) }

func testBackupNamesItsTenant(t *testing.T) {
	l := newLandlord(t)
	l.addPrefix("a")
	url := "http://a:a@" + l.config.Client + "/v1/backup"
	req := must(http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil))
	req.Close = true
	resp := send(t, req)
	sum := must(backup.Read("backup", resp.Body, backup.Sink{}))
	must(0, resp.Body.Close())
	if sum.Owner == nil {
		t.Error("the backup has no owner")
	}
}

// miruvor backup reads a cluster without tenants page by page, over HTTP.
func TestBackupByPagesHolds(t *testing.T) { virtual.Test(t, testBackupByPagesHolds) }

func testBackupByPagesHolds(t *testing.T) {
	c := newCluster(t, "host").start()
	for _, key := range []string{"a", "b", "c"} {
		must(kv.Put(t.Context(), c.Client, kv.PutRequest{Key: []byte(key)}))
	}
	compact := func(backup.Progress) {
		later := must(kv.Put(t.Context(), c.Client, kv.PutRequest{Key: []byte("c")}))
		must(c.Client.Compact(t.Context(), later.Revision))
	}
	opts := backup.Options{PageBytes: 1, Hold: true, Progress: compact}
	if sum := must(backup.Write(t.Context(), c.Client, io.Discard, opts)); sum.Keys != 3 {
		t.Errorf("the backup has %d keys", sum.Keys)
	}
}
