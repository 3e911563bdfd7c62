package member

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

const cluster kv.ClusterID = 9

var founding = Founding{Directories: []Directory{{1, 1}}}

// testCluster is a cluster of nodes with their directories.
type testCluster struct {
	t       *testing.T
	group   []kv.NodeID
	engines map[kv.NodeID]*memory.Engine
	members map[kv.NodeID]*Member
	// failed has the errors with which members stopped.
	failed map[kv.NodeID]error
}

func newTestCluster(t *testing.T, size int) *testCluster {
	s := &testCluster{
		t: t, engines: map[kv.NodeID]*memory.Engine{}, members: map[kv.NodeID]*Member{},
		failed: map[kv.NodeID]error{},
	}
	for i := range size {
		s.group = append(s.group, kv.NodeID(i+1))
	}
	return s
}

// start opens a node's directory; incarnation is used only for a new one.
func (s *testCluster) start(node kv.NodeID, incarnation kv.Incarnation) {
	s.t.Helper()
	if s.engines[node] == nil {
		s.engines[node] = memory.New()
	}
	var peers []kv.NodeID
	for _, n := range s.group {
		if n != node {
			peers = append(peers, n)
		}
	}
	m, err := Open(Config{
		Cluster: cluster, Self: wire.Node{ID: node, Incarnation: incarnation, Name: "n"},
		Peers: peers, Groups: [][]kv.NodeID{s.group}, Engine: s.engines[node],
		Bootstrap: func(b engine.Batch) error { return b.Set([]byte("founded"), nil) },
		Discard:   func(b engine.Batch) error { return b.Delete([]byte("restored")) },
		Logger:    slog.New(slog.DiscardHandler),
	})
	if err == nil {
		err = m.Enter(founding, false)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.members[node] = m
}

func (s *testCluster) kill(node kv.NodeID) {
	delete(s.members, node)
	s.engines[node] = s.engines[node].Crash(rand.New(rand.NewPCG(uint64(node), 1)))
}

func (s *testCluster) wipe(node kv.NodeID) {
	delete(s.members, node)
	delete(s.engines, node)
}

// talk makes all running nodes exchange greetings and answers.
func (s *testCluster) talk() {
	for range 3 {
		for _, from := range s.group {
			if m := s.members[from]; m != nil {
				s.deliver(from, m.Greetings())
			}
		}
	}
}

func (s *testCluster) deliver(from kv.NodeID, list []Greeting) {
	for _, g := range list {
		to := s.members[g.To]
		if to == nil {
			continue
		}
		answers, err := to.Receive(from, g.Message.Greeting)
		if err != nil {
			s.failed[g.To] = err
			delete(s.members, g.To)
			continue
		}
		s.deliver(g.To, answers)
	}
}

func (s *testCluster) want(node kv.NodeID, role wire.Role) {
	s.t.Helper()
	if got := s.members[node].Role(); got != role {
		s.t.Errorf("%v is %v, want %v", node, got, role)
	}
	_, err := s.engines[node].Get([]byte("founded"))
	if founded := err == nil; founded != (role == wire.RoleFounder) {
		s.t.Errorf("%v in role %v: founded is %v", node, role, founded)
	}
}

func TestALoneNodeFoundsAtOnce(t *testing.T) {
	s := newTestCluster(t, 1)
	s.start(1, 11)
	s.want(1, wire.RoleFounder)
}

func TestFoundersNeedEnoughWitnesses(t *testing.T) {
	for size, enough := range map[int]int{2: 2, 3: 3, 4: 3, 5: 4} {
		s := newTestCluster(t, size)
		for i := range size {
			s.start(kv.NodeID(i+1), kv.Incarnation(i+10))
			s.talk()
			want := wire.RoleUndecided
			if i+1 >= enough {
				want = wire.RoleFounder
			}
			s.want(1, want)
		}
	}
}

// A node that lost its directory becomes a replacement, even if only one of the peers
// that knew it is up, and stays one.
func TestALostDirectoryIsReplaced(t *testing.T) {
	s := newTestCluster(t, 3)
	for i := range 3 {
		s.start(kv.NodeID(i+1), kv.Incarnation(i+10))
	}
	s.talk()
	s.wipe(3)
	s.kill(2)
	s.start(3, 33)
	s.want(3, wire.RoleUndecided)
	s.talk()
	s.want(3, wire.RoleReplacement)
	if p := s.members[1].Peers()[3]; p.ReplicaIncarnation() != 33 {
		t.Errorf("n1 knows %+v", p)
	}
	s.kill(3)
	s.start(3, 99) // the directory exists, so its own incarnation counts
	s.talk()
	s.want(3, wire.RoleReplacement)
	if s.members[3].Identity().Incarnation != 33 {
		t.Errorf("identity %+v", s.members[3].Identity())
	}
	s.start(2, 12)
	s.want(2, wire.RoleFounder)
	s.talk()
	if p := s.members[2].Peers()[3]; p.ReplicaIncarnation() != 33 {
		t.Errorf("n2 knows %+v", p)
	}
}

// A node without copies is a replacement before it has heard of anybody.
func TestFoundingReleaseIsLearnedLater(t *testing.T) {
	e := memory.New()
	open := func() *Member {
		m, err := Open(Config{
			Cluster: cluster, Self: wire.Node{ID: 2, Incarnation: 20}, Peers: []kv.NodeID{1},
			Level: 30, Engine: e,
		})
		if err == nil {
			err = m.Enter(founding, false)
		}
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	m := open()
	if got := m.Identity().FoundingLevel(); got != 0 {
		t.Fatalf("it takes the founders to have level %d", got)
	}
	greeting := &wire.Greeting{Node: wire.Node{ID: 1}, Reply: true, FoundersLevel: 25}
	if _, err := m.Receive(1, greeting); err != nil {
		t.Fatal(err)
	}
	e = e.Crash(rand.New(rand.NewPCG(1, 1)))
	if got := open().Greetings()[0].Message.Greeting.FoundersLevel; got != 25 {
		t.Errorf("after a crash it tells %d, want 25", got)
	}
}

// A node's records of its peers survive a crash at any time after its answers.
func TestWitnessesRememberAfterACrash(t *testing.T) {
	s := newTestCluster(t, 3)
	for i := range 3 {
		s.start(kv.NodeID(i+1), kv.Incarnation(i+10))
	}
	s.talk()
	for _, node := range []kv.NodeID{1, 2} {
		s.kill(node)
		s.start(node, 1)
	}
	s.wipe(3)
	s.start(3, 33)
	s.talk()
	s.want(3, wire.RoleReplacement)
}

// A founder whose directory was replaced, and then comes back, must stop.
func TestAReplacedFounderStops(t *testing.T) {
	s := newTestCluster(t, 3)
	for i := range 3 {
		s.start(kv.NodeID(i+1), kv.Incarnation(i+10))
	}
	s.talk()
	old := s.engines[3]
	s.wipe(3)
	s.start(3, 33)
	s.talk()
	s.engines[3] = old
	s.start(3, 1)
	s.talk()
	if err := s.failed[3]; !errors.Is(err, ErrReplaced) {
		t.Errorf("the old directory goes on: %v", err)
	}
}

// A founder's directory that was set aside can be put back unchanged: both peers that
// know the directory used in its place, and peers that were down meanwhile, accept it.
func TestAFounderReturns(t *testing.T) {
	s := newTestCluster(t, 3)
	for i := range 3 {
		s.start(kv.NodeID(i+1), kv.Incarnation(i+10))
	}
	s.talk()
	s.kill(2)
	old := s.engines[3]
	s.wipe(3)
	s.start(3, 33)
	s.talk()
	s.engines[3] = old
	if err := Reinstate(old); err != nil {
		t.Fatal(err)
	}
	s.start(3, 1)
	s.talk()
	s.kill(3) // n2 does not know of it yet
	s.start(3, 1)
	s.start(2, 1)
	s.talk()
	s.kill(3)
	s.kill(1)
	s.start(1, 1)
	s.start(3, 1)
	s.talk()
	s.want(3, wire.RoleFounder)
	for _, node := range []kv.NodeID{1, 2} {
		if p, ok := s.members[node].Peers()[3]; !ok || p.ReplicaIncarnation() != 0 {
			t.Errorf("%v knows %+v", node, p)
		}
	}
	if id := s.members[3].Identity(); len(s.failed) > 0 || id.Returns || !id.WasSetAside() {
		t.Errorf("failed: %v; n3 is %+v", s.failed, id)
	}
	// That holds for one replacement: another new directory replaces the founder again.
	old = s.engines[3]
	s.wipe(3)
	s.start(3, 44)
	s.talk()
	s.engines[3] = old
	s.start(3, 1)
	s.talk()
	if err := s.failed[3]; !errors.Is(err, ErrReplaced) {
		t.Errorf("replaced again, it goes on: %v", err)
	}
}

// A replacement that was set aside returns without its peers' consent; an undecided
// directory can't return.
func TestWhoElseReturns(t *testing.T) {
	s := newTestCluster(t, 3)
	s.start(3, 13)
	if err := Reinstate(s.engines[3]); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("an undecided directory returns: %v", err)
	}
	s.start(1, 11)
	s.start(2, 12)
	s.talk()
	s.wipe(3)
	s.start(3, 33)
	s.talk()
	old := s.engines[3]
	s.wipe(3)
	s.start(3, 44)
	s.talk()
	s.engines[3] = old
	if err := Reinstate(old); err != nil {
		t.Fatal(err)
	}
	s.start(3, 1)
	s.talk()
	s.want(3, wire.RoleReplacement)
	if p := s.members[1].Peers()[3]; len(s.failed) > 0 || p.ReplicaIncarnation() != 33 {
		t.Errorf("failed: %v; n1 knows %+v", s.failed, p)
	}
}

// An answer to the directory that was used meanwhile may arrive after the return. If the node took
// that one's incarnation, leaders would keep learners for which it takes no snapshot.
func TestAReplacementReturnsAsItself(t *testing.T) {
	s := newTestCluster(t, 3)
	for _, node := range s.group {
		s.start(node, kv.Incarnation(10+node))
	}
	s.talk()
	s.wipe(3)
	s.start(3, 33)
	s.talk()
	old := s.engines[3]
	s.wipe(3)
	s.start(3, 44)
	s.talk()
	late, err := s.members[1].Receive(3, s.members[3].Greetings()[0].Message.Greeting)
	if err = errors.Join(err, Reinstate(old, 44)); err != nil {
		t.Fatal(err)
	}
	s.engines[3] = old
	s.start(3, 1)
	s.deliver(1, late)
	s.talk()
	if got := s.members[1].Peers()[3].ReplicaIncarnation(); got != 33 {
		t.Errorf("n1 gives replicas on n3 the incarnation %d, want 33", got)
	}
}

// A replacement discards the restored data, a founder keeps it.
func TestAReplacementDiscardsWhatWasRestored(t *testing.T) {
	s := newTestCluster(t, 3)
	restore := func(node kv.NodeID) {
		s.engines[node] = memory.New()
		b := s.engines[node].NewBatch()
		if err := errors.Join(b.Set([]byte("restored"), nil), b.Commit()); err != nil {
			t.Fatal(err)
		}
		s.start(node, kv.Incarnation(rand.Uint64()))
	}
	wantRestored := func(node kv.NodeID, want bool) {
		t.Helper()
		_, err := s.engines[node].Get([]byte("restored"))
		if got := err == nil; got != want {
			t.Errorf("%v has what was restored: %v", node, got)
		}
	}
	for _, node := range s.group {
		restore(node)
	}
	s.talk()
	s.want(3, wire.RoleFounder)
	wantRestored(3, true)
	s.wipe(3)
	restore(3)
	s.talk()
	s.want(3, wire.RoleReplacement)
	wantRestored(3, false)
	wantRestored(1, true)
}

// A founder that lost its directory never founds again, although the only peers that it reaches
// have lost theirs too, and know nothing of it.
func TestReplacementsAreNoWitnesses(t *testing.T) {
	s := newTestCluster(t, 5)
	for _, node := range s.group {
		s.start(node, kv.Incarnation(10+node))
	}
	s.talk()
	s.wipe(1)
	for _, node := range s.group[1:4] {
		s.wipe(node)
		s.start(node, kv.Incarnation(20+node))
		s.talk()
	}
	s.kill(5)
	s.start(1, 21)
	s.talk()
	s.want(1, wire.RoleReplacement)
}

// n2 loses its directory before n1 has ever started. The group has no majority unless n1 founds.
func TestLateFounderFoundsBesideReplacement(t *testing.T) {
	s := newTestCluster(t, 3)
	s.start(2, 12)
	s.start(3, 13)
	s.talk()
	s.wipe(2)
	s.start(2, 22)
	s.talk()
	s.start(1, 11)
	s.talk()
	s.want(1, wire.RoleFounder)
	s.want(2, wire.RoleReplacement)
}

func TestDirectoriesOfOthersAreRefused(t *testing.T) {
	e := memory.New()
	open := func(c kv.ClusterID, node kv.NodeID, name string) error {
		_, err := Open(Config{
			Cluster: c, Self: wire.Node{ID: node, Incarnation: 5, Name: name}, Engine: e,
			Bootstrap: func(engine.Batch) error { return nil },
		})
		return err
	}
	if err := open(cluster, 1, "a"); err != nil {
		t.Fatal(err)
	}
	if err := open(cluster, 1, "b"); err != nil {
		t.Errorf("with another name: %v", err)
	}
	for _, err := range []error{open(cluster+1, 1, "a"), open(cluster, 2, "a")} {
		if !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("taken: %v", err)
		}
	}
	id, _, err := LoadIdentity(e)
	if err != nil {
		t.Fatal(err)
	}
	id.Format = Format + 1
	if err := WriteIdentity(e, id); err != nil {
		t.Fatal(err)
	}
	if err := open(cluster, 1, "a"); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("a newer format is taken: %v", err)
	}
}
