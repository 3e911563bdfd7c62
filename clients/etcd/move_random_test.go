package etcd

import (
	"context"
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

var (
	moveSeed   = flag.Uint64("move-seed", 1, "the seed of TestMoveRandom")
	moveRounds = flag.Int("move-rounds", 4, "its number of rounds")
)

// lenientEtcd takes larger requests than Miruvor does by default.
type lenientEtcd struct{}

func (lenientEtcd) command(s shape, m member, all []member) (program string, args []string) {
	program, args = etcd{}.command(s, m, all)
	return program, append(args, "--max-request-bytes=10000000", "--max-txn-ops=5000",
		"--bcrypt-cost=4")
}

type grpcProxy struct{ to *cluster }

func (p grpcProxy) command(_ shape, m member, _ []member) (program string, args []string) {
	return programs.etcd, []string{
		"grpc-proxy", "start", "--endpoints", strings.Join(p.to.endpoints, ","),
		"--listen-addr", m.client, "--data-dir", m.dir,
	}
}

// randomMove is an etcd and its follower, with a client of each.
type randomMove struct {
	requests
	t              *testing.T
	ctx            context.Context
	source, target *clientv3.Client
	etcd           *process
	// compared is the revision up to which both are known to be equal.
	compared int64
}

// TestMoveRandom sends random requests to etcd, while its follower loses connections and restarts.
// One copy must be enough.
func TestMoveRandom(t *testing.T) {
	for i, name := range []string{"direct", "grpc-proxy"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := &randomMove{t: t, ctx: testContext(t), compared: 1}
			m.Rand = rand.New(rand.NewPCG(*moveSeed, uint64(i)))
			front := startSide(t, lenientEtcd{}, 1)
			m.etcd = front.processes[0]
			if m.source = newClient(t, front.endpoints...); name != "direct" {
				front = startSide(t, grpcProxy{front}, 1)
			}
			m.write(m.source)
			target := startSide(t, follower{front}, 1)
			m.target = newClient(t, target.endpoints...)
			for round := range *moveRounds {
				m.ctx = testContext(t)
				m.round([]*cluster{nil, target, nil, front}[round%4])
			}
			m.renew()
			noError(t, target.promoteCommand(m.ctx, t).Run())
			m.requireEqual("times to live", m.timesToLive)
			if strings.Contains(target.processes[0].output.String(), "starting over") {
				t.Error("the follower has started over")
			}
		})
	}
}

// round writes to both sides, and compares them. It kills a cluster meanwhile, unless that is nil.
func (m *randomMove) round(killed *cluster) {
	if m.write(m.source); killed != nil {
		killed.processes[0].Kill()
		noError(m.t, killed.processes[0].Start())
		m.awaitReads(m.source)
		m.write(m.source)
	}
	m.awaitReads(m.target)
	m.write(m.target)
	last := must(m.source.Put(m.ctx, "last", ""))(m.t).Header.Revision
	m.awaitReads(m.target)
	m.requireEqual("history", func(c *clientv3.Client) []string { return m.history(c, last) })
	for _, at := range []int64{m.compared + m.Int64N(last-m.compared), last} {
		m.requireEqual("keys", func(c *clientv3.Client) []string { return m.keys(c, at) })
	}
	must(m.source.Compact(m.ctx, last))(m.t)
	eventually(m.ctx, m.t, "the compaction and the users arrive", func() bool {
		_, err := m.target.Get(m.ctx, "last", clientv3.WithRev(last-1), clientv3.WithSerializable())
		return err != nil && slices.Equal(m.users(m.target), m.users(m.source))
	})
	m.compared = last
}

func (m *randomMove) awaitReads(c *clientv3.Client) {
	eventually(m.ctx, m.t, "a read", func() bool {
		_, err := c.Get(m.ctx, "last")
		return err == nil
	})
}

func (m *randomMove) write(c *clientv3.Client) {
	accepted := 0
	for range 80 {
		if m.ofKeys().send(m.ctx, c.ActiveConnection()) == nil {
			accepted++
		} else if !m.etcd.Running() {
			m.t.Fatal("etcd has crashed")
		}
		if m.oneIn(5) {
			_ = m.ofUsers().send(m.ctx, m.source.ActiveConnection())
		}
	}
	if accepted == 0 {
		m.t.Fatal("all requests are refused")
	}
}

func (m *randomMove) renew() {
	lease := must(m.source.Grant(m.ctx, 3600))(m.t).ID
	if ttl := must(m.target.KeepAliveOnce(m.ctx, lease))(m.t).TTL; ttl != 3600 {
		m.t.Errorf("a renewal gives %d seconds", ttl)
	}
}

func (m *randomMove) requireEqual(what string, list func(*clientv3.Client) []string) {
	m.t.Helper()
	got, want := append(list(m.target), "the end"), append(list(m.source), "the end")
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			near := func(l []string) string {
				return strings.Join(l[max(i-3, 0):min(i+4, len(l))], "\n")
			}
			m.t.Fatalf("%s: the follower has\n%s\nand etcd\n%s", what, near(got), near(want))
		}
	}
}

func describeEvent(e *clientv3.Event) string {
	v := e.Kv
	return fmt.Sprintf("%d %v %.20q (%d bytes) = %x, created %d, version %d, lease %d",
		v.ModRevision, e.Type, v.Key, len(v.Key), crc32.ChecksumIEEE(v.Value), v.CreateRevision,
		v.Version, v.Lease)
}

func (m *randomMove) keys(c *clientv3.Client, at int64) (list []string) {
	resp := must(c.Get(m.ctx, "", clientv3.WithPrefix(), clientv3.WithRev(at),
		clientv3.WithSerializable()))(m.t)
	for _, v := range resp.Kvs {
		list = append(list, describeEvent(&clientv3.Event{Kv: v}))
	}
	return list
}

// history lists the last event of each key in each new revision, at the place of the first.
// Miruvor sends no others.
func (m *randomMove) history(c *clientv3.Client, through int64) (list []string) {
	ctx, cancel := context.WithCancel(m.ctx)
	defer cancel()
	places := map[string]int{}
	for resp := range c.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(m.compared+1)) {
		for _, e := range resp.Events {
			id := fmt.Sprint(e.Kv.ModRevision, " ", string(e.Kv.Key))
			if _, again := places[id]; !again {
				places[id], list = len(list), append(list, "")
			}
			if list[places[id]] = describeEvent(e); e.Kv.ModRevision == through {
				return list
			}
		}
	}
	m.t.Fatalf("the watch ends before revision %d", through)
	return nil
}

func (m *randomMove) timesToLive(c *clientv3.Client) (list []string) {
	for _, l := range must(c.Leases(m.ctx))(m.t).Leases {
		lease := must(c.TimeToLive(m.ctx, l.ID, clientv3.WithAttachedKeys()))(m.t)
		list = append(list, fmt.Sprint(l.ID, lease.GrantedTTL, len(lease.Keys)))
	}
	slices.Sort(list)
	return list
}

// users lists users and roles, which may change meanwhile. It leaves out the permissions that
// have no effect: those of root, and of unknown types.
func (m *randomMove) users(c *clientv3.Client) (list []string) {
	for _, name := range must(c.UserList(m.ctx))(m.t).Users {
		if user, err := c.UserGet(m.ctx, name); err == nil {
			list = append(list, fmt.Sprint(name, user.Roles))
		}
	}
	for _, name := range must(c.RoleList(m.ctx))(m.t).Roles {
		list = append(list, name)
		if role, err := c.RoleGet(m.ctx, name); err == nil && name != "root" {
			isUnknown := func(p *authpb.Permission) bool { return p.PermType > authpb.READWRITE }
			list = append(list, fmt.Sprint(slices.DeleteFunc(role.Perm, isUnknown)))
		}
	}
	return list
}

// must returns a function that gives the result, or fails the test.
func must[T any](result T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		noError(t, err)
		return result
	}
}

// TestMoveLongKeys has keys of which two exceed a request, and then one that Miruvor can't store.
func TestMoveLongKeys(t *testing.T) {
	t.Parallel()
	ctx, source := testContext(t), startSide(t, lenientEtcd{}, 1)
	client := newClient(t, source.endpoints...)
	for _, letter := range []string{"a", "b", "c", "d", "e"} {
		must(client.Put(ctx, strings.Repeat(letter, 1<<20), ""))(t)
	}
	target := startSide(t, follower{startSide(t, grpcProxy{source}, 1)}, 1)
	tooLong := request{"KV/Put", &pb.PutRequest{Key: make([]byte, 3<<20)}}
	noError(t, tooLong.send(ctx, client.ActiveConnection()))
	eventually(ctx, t, "the status names the key", func() bool {
		status := exec.CommandContext(ctx, programs.miruvor, "status", "--endpoints",
			target.endpoints[0])
		out, _ := status.CombinedOutput() // it fails for the problem
		return strings.Contains(string(out), fmt.Sprint(3<<20))
	})
	must(client.Delete(ctx, "\x00", clientv3.WithPrefix()))(t)
	must(client.Compact(ctx, must(client.Put(ctx, "last", ""))(t).Header.Revision,
		clientv3.WithCompactPhysical()))(t)
	noError(t, target.awaitReady())
	noError(t, target.promoteCommand(ctx, t).Run())
}
