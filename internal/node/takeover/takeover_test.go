package takeover

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/portmux"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

func TestMain(m *testing.M) {
	suite.Tune()
	m.Run()
}

// newConfig returns settings that list only the node itself, as kubeadm's first does.
func newConfig(t *testing.T, name string) *node.Config {
	return &node.Config{
		Name: name, Dir: t.TempDir(), Listen: "127.0.0.1:0", AdvertisePeer: "127.0.0.1:0",
		Cluster: node.Cluster{AsEtcd: true, Everywhere: true, Replicas: 3}, Workers: 1,
		Logger: slog.New(slog.DiscardHandler),
	}
}

// withPort binds a new peer address for one start.
func withPort(t *testing.T, c *node.Config) *node.Config {
	listener, err := net.Listen("tcp", c.Listen)
	must(t, err)
	c.Listener, c.AdvertisePeer = listener, listener.Addr().String()
	return c
}

// run starts nodes at the same time, and returns a function that stops them.
func run(t *testing.T, o Options, configs ...*node.Config) (nodes []*node.Node, stop func()) {
	t.Helper()
	nodes, errs := make([]*node.Node, len(configs)), make([]error, len(configs))
	var starting sync.WaitGroup
	for i, c := range configs {
		starting.Go(func() {
			c := *c
			if errs[i] = o.Prepare(patient(t), &c); errs[i] == nil {
				nodes[i], errs[i] = node.Start(c)
			}
		})
	}
	starting.Wait()
	must(t, errors.Join(errs...))
	stop = func() {
		now, cancel := context.WithCancel(context.Background())
		cancel()
		for _, n := range nodes {
			must(t, n.Stop(now))
		}
	}
	t.Cleanup(stop)
	return nodes, stop
}

func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// wantKeys checks the keys of a node, each as key=value@revision, once it serves.
func wantKeys(t *testing.T, n *node.Node, want ...string) {
	t.Helper()
	var got []string
	repeat(patient(t), func() bool {
		all, err := n.Range(t.Context(), kv.RangeRequest{})
		for _, k := range all.KVs {
			got = append(got, fmt.Sprintf("%s=%.9s@%d", k.Key, k.Value, int64(k.ModRevision)))
		}
		return err == nil
	})
	if !slices.Equal(got, want) {
		t.Fatalf("the node has %v, want %v", got, want)
	}
}

func membersOf(t *testing.T, n *node.Node) []kv.NodeStatus {
	status, err := n.Status(t.Context())
	must(t, err)
	return status.Nodes
}

func TestLogIsAppliedAsEtcdWould(t *testing.T) {
	t.Parallel()
	leased := func(key string, lease int64) *request {
		return &request{Put: &pb.PutRequest{Key: []byte(key), Lease: lease}}
	}
	c, byRoot := newConfig(t, "m1"), put("root", "x")
	byRoot.Header = &pb.RequestHeader{Username: "root", AuthRevision: 9}
	writeEtcd(t, c.Dir, 1, add(1, c, false), put("a", "1"),
		&request{LeaseGrant: &pb.LeaseGrantRequest{ID: 5, TTL: 9000}},
		leased("leased", 5), leased("no such lease", 6),
		&request{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root"}},
		&request{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		&request{AuthEnable: &pb.AuthEnableRequest{}}, put("denied", "x"), byRoot)
	o := Options{WALDir: filepath.Join(t.TempDir(), "wal")}
	must(t, os.Rename(filepath.Join(c.Dir, "member/wal"), o.WALDir))
	nodes, _ := run(t, o, c)
	wantKeys(t, nodes[0], "a=1@2", "leased=@3", "root=x@4")
	_, err := nodes[0].LeaseRevoke(t.Context(), 5)
	must(t, err)
	wantKeys(t, nodes[0], "a=1@2", "root=x@4")
}

func TestClusterTakesTheNewestLog(t *testing.T) {
	t.Parallel()
	var configs []*node.Config
	var log []proto.Message
	for id := uint64(1); id <= 4; id++ {
		c := withPort(t, newConfig(t, fmt.Sprint("m", id)))
		configs, log = append(configs, c), append(log, add(id, c, id == 4))
	}
	long := strings.Repeat("x", chunkBytes/2)
	log = append(log, put("a", long), put("a", long), put("b", "last"))
	for i, entries := range []int{2, 7, 6, 5} {
		writeEtcd(t, configs[i].Dir, uint64(i+1), log[:entries]...)
	}
	nodes, stop := run(t, Options{}, configs...)
	for _, n := range nodes {
		wantKeys(t, n, "a=xxxxxxxxx@3", "b=last@4")
	}
	if members := membersOf(t, nodes[3]); len(members) != 4 || !members[3].Learner {
		t.Errorf("the members are %+v", members)
	}
	stop()

	// The flag drops the others once, and keeps a member that is added later.
	configs[1].Listener = nil
	for want := 1; want <= 2; want++ {
		nodes, stop = run(t, Options{ForceNewCluster: true}, configs[1])
		wantKeys(t, nodes[0], "a=xxxxxxxxx@3", "b=last@4")
		if members := membersOf(t, nodes[0]); len(members) != want {
			t.Fatalf("the members are %+v, want %d", members, want)
		}
		if want == 1 {
			_, err := nodes[0].AddLearner(t.Context(), "new", "127.0.0.1:0")
			must(t, err)
		}
		stop()
	}
}

// TestCrashAtEachRename replaces a node's data by etcd's, again and again.
func TestCrashAtEachRename(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	c, errCrash := newConfig(t, "m1"), errors.New("crash")
	dir, log := directory{path: c.Dir}, []proto.Message{add(1, c, false)}
	for renames, crashed := 0, true; crashed; renames++ {
		log = append(log, put("k", "v"))
		writeEtcd(t, c.Dir, 1, log...)
		left := renames
		crashed = Options{beforeRename: func() error {
			if left--; left < 0 {
				return errCrash
			}
			return nil
		}}.Prepare(t.Context(), new(*c)) != nil
		if !dir.has("member/snap/db") && !dir.has("proxy") {
			t.Fatalf("after %d renames etcd would start empty", renames)
		}
		nodes, stop := run(t, Options{}, c)
		wantKeys(t, nodes[0], fmt.Sprint("k=v@", len(log)))
		stop()
		if !dir.has("takeover/member/wal") || renames > 0 && !dir.has("takeover/replaced/engine") {
			t.Fatalf("after %d renames old files are lost", renames)
		}
	}
}

func TestRefusalsLeaveEtcdUsable(t *testing.T) {
	t.Parallel()
	const segment = "member/wal/0000000000000000-0000000000000000.wal"
	for want, change := range map[string]func(directory) error{
		"--wal-dir":    func(d directory) error { return os.Remove(d.join(segment)) },
		"no such file": func(d directory) error { return os.Remove(d.join("member/snap/db")) },
		"file ends here": func(d directory) error {
			return os.Truncate(d.join("member/snap/db"), 8192)
		},
		"needs the name": func(d directory) error { return d.mark("log", "") },
		"may be newer":   func(d directory) error { return d.mark("node.json", "") },
		"crc mismatch": func(d directory) error {
			data, _ := os.ReadFile(d.join(segment))
			data[bytes.Index(data, []byte("value"))]++
			return os.WriteFile(d.join(segment), data, 0o600)
		},
	} {
		c := newConfig(t, "m1")
		dir := directory{path: c.Dir}
		writeEtcd(t, c.Dir, 1, add(1, c, false), put("k", "value"))
		must(t, change(dir))
		err := Options{}.Prepare(t.Context(), c)
		if !strings.Contains(fmt.Sprint(err), want) || dir.has("proxy") || !dir.has("member/wal") {
			t.Errorf("got %v, want %q and the files as they were", err, want)
		}
	}
}

func TestDeletingMemberWipesOnlyWhatIsAddedAgain(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	first, second := withPort(t, newConfig(t, "m1")), newConfig(t, "m2")
	writeEtcd(t, first.Dir, 1, add(1, first, false), put("k", "restored"))
	writeEtcd(t, second.Dir, 1, add(1, second, false), put("k", "old"))
	cluster, _ := run(t, Options{}, first)
	for i, want := range []string{"k=old@2", "k=old@2", "k=restored@2"} {
		withPort(t, second).Cluster.Hints = []node.Member{
			{Name: "m1", Peer: first.AdvertisePeer}, {Name: "m2", Peer: second.AdvertisePeer},
		}
		if want != "k=old@2" {
			wantKeys(t, cluster[0], want)
			_, err := cluster[0].AddLearner(t.Context(), "", second.AdvertisePeer)
			must(t, err)
		}
		nodes, stop := run(t, Options{}, second)
		wantKeys(t, nodes[0], want)
		stop()
		if i == 0 {
			must(t, os.RemoveAll(filepath.Join(second.Dir, "member")))
		}
	}
	if (directory{path: second.Dir}).wasEtcdDirDeleted() {
		t.Error("one deletion would wipe the node twice")
	}
}

func TestAMemberAddedByIPAddressMayUseItsName(t *testing.T) {
	t.Parallel()
	first, second := withPort(t, newConfig(t, "m1")), withPort(t, newConfig(t, "m2"))
	cluster, _ := run(t, Options{}, first)
	wantKeys(t, cluster[0])
	added := second.AdvertisePeer
	_, err := cluster[0].AddLearner(t.Context(), "", added)
	must(t, err)
	second.AdvertisePeer = strings.Replace(added, "127.0.0.1", "localhost", 1)
	members := []node.Member{
		{Name: "m1", Peer: first.AdvertisePeer}, {Name: "m2", Peer: second.AdvertisePeer},
	}
	second.Cluster.Members, second.Cluster.Hints, second.Cluster.MustExist = members, members, true
	nodes, _ := run(t, Options{}, second)
	wantKeys(t, nodes[0])
	if got := membersOf(t, nodes[0]); len(got) != 2 || got[1].Name != "m2" {
		t.Errorf("the members are %+v", got)
	}
}

func TestSourceReturnsAfterTheOthersHaveGoneOn(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	var configs []*node.Config
	var log []proto.Message
	for id := uint64(1); id <= 3; id++ {
		c := withPort(t, newConfig(t, fmt.Sprint("m", id)))
		configs, log = append(configs, c), append(log, add(id, c, false))
	}
	log = append(log, put("k", "committed"), put("k", "proposed"))
	for i, entries := range []int{5, 4, 4} {
		writeEtcd(t, configs[i].Dir, uint64(i+1), log[:entries]...)
	}
	// After its commit the source keeps its port, and hangs up on everybody.
	down := make(chan net.Listener, 1)
	var sourceEnds sync.WaitGroup
	sourceEnds.Go(func() {
		if err := (Options{}).Prepare(t.Context(), configs[0]); err != nil {
			t.Error(err)
		}
		var port net.Listener
		port, configs[0].Listener = portmux.Lend(configs[0].Listener)
		down <- port
		for conn, err := port.Accept(); err == nil; conn, err = port.Accept() {
			_ = conn.Close()
		}
	})
	others, _ := run(t, Options{}, configs[1:]...)
	wantKeys(t, others[0], "k=committed@2")
	must(t, (<-down).Close())
	sourceEnds.Wait()
	source, _ := run(t, Options{}, configs[0])
	wantKeys(t, source[0], "k=committed@2")
}

func TestForceCountsAgainOnlyWithoutQuorum(t *testing.T) {
	t.Parallel()
	first, second := withPort(t, newConfig(t, "m1")), withPort(t, newConfig(t, "m2"))
	writeEtcd(t, first.Dir, 1, add(1, first, false), put("k", "v"))
	force := Options{ForceNewCluster: true}
	nodes, stop := run(t, force, first)
	wantKeys(t, nodes[0], "k=v@2")
	second.Cluster.Join = []string{first.AdvertisePeer}
	joined, stopSecond := run(t, Options{}, second)
	wantKeys(t, joined[0], "k=v@2")
	stop()

	first.Listener, force.quorumWait = nil, time.Hour
	nodes, stop = run(t, force, first)
	if members := membersOf(t, nodes[0]); len(members) != 2 {
		t.Fatalf("with a quorum, the members are %+v", members)
	}
	stop()
	stopSecond()

	force.quorumWait = time.Millisecond
	nodes, _ = run(t, force, first)
	wantKeys(t, nodes[0], "k=v@2")
	if members := membersOf(t, nodes[0]); len(members) != 1 {
		t.Errorf("without a quorum, the members are %+v", members)
	}
}
