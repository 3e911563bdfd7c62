package placement

import (
	"errors"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// scene is a cluster of five nodes that all answer. The system shard and shard 1 are on the first
// ones, and led by n1.
type scene struct {
	m       Map
	answers []kv.StatusAnswer
}

func newScene(replicas int) *scene {
	ids := []kv.NodeID{1, 2, 3, 4, 5}
	m, _ := Layout{Nodes: ids, Shards: 1, Replicas: replicas}.Build()
	m.System.Replicas = replicas
	s := &scene{m: m}
	for _, id := range ids {
		s.m.Nodes = append(s.m.Nodes, Node{ID: id, Name: id.String(), Peer: id.String()})
		s.answers = append(s.answers, kv.StatusAnswer{Node: id, Status: kv.Status{MapVersion: 1}})
	}
	for _, id := range m.System.Nodes {
		s.answers[id-1].Status.Shards = []kv.ShardStatus{{Leader: 1}, {ID: 1, Leader: 1}}
		for shard := range 2 {
			led := s.at(1, shard)
			led.Replicas = append(led.Replicas, kv.ReplicaStatus{Node: id})
		}
	}
	return s
}

// at returns what a node reports of a shard.
func (s *scene) at(node, shard int) *kv.ShardStatus {
	return &s.answers[node-1].Status.Shards[shard]
}

func (s *scene) stop(node int)     { s.answers[node-1].Err = errors.New("it is down") }
func (s *scene) reports() *Reports { return NewReports(s.answers) }
func TestPromoteNeedsAllStandbys(t *testing.T) {
	s := newScene(4)
	s.m.System.Replicas, s.m.Nodes[4].State = Everywhere, NodeLearner
	if _, widens := s.m.Widen(s.reports()); widens {
		t.Error("the learner gets votes without a promotion")
	}
	if _, err := s.m.Drain(5, s.reports()); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("the learner is drained: %v", err)
	}
	s.at(1, 0).Standbys = []kv.ReplicaStatus{{Node: 5, Match: 9}}
	for standby, want := range map[kv.ReplicaStatus]error{
		{Node: 5}:                                   kv.ErrConflict,
		{Node: 5, Match: 9, Silent: true}:           kv.ErrConflict,
		{Node: 5, Match: 9, Lag: standbyLagMax + 1}: kv.ErrConflict,
		{Node: 5, Match: 9, Lag: 3}:                 nil,
	} {
		s.at(1, 1).Standbys = []kv.ReplicaStatus{standby}
		next, err := s.m.Promote(5, s.reports())
		if !errors.Is(err, want) || err == nil && len(next.ShardsOn(5)) != 2 {
			t.Errorf("with %+v: %v, %v", standby, next, err)
		}
	}
}

func TestPromoteAfterRecoveryOnLearner(t *testing.T) {
	s := newScene(1)
	s.m.System.Replicas, s.m.Nodes[0].State = Everywhere, NodeLearner
	s.m.System.Nodes, s.m.Shards[0].Nodes = []kv.NodeID{2}, []kv.NodeID{2}
	if _, err := s.m.Promote(1, s.reports()); err != nil {
		t.Error(err)
	}
}

// The nodes are upgraded one by one, except n5, which is down.
func TestEverywhereAfterAnUpgrade(t *testing.T) {
	s := newScene(3)
	s.stop(5)
	for i := range 4 {
		if _, adopted := s.m.AdoptReplicas(s.reports()); adopted {
			t.Fatalf("the setting counts after %d upgrades", i)
		}
		s.answers[i].Status.Everywhere = true
	}
	m, _ := s.m.AdoptReplicas(s.reports())
	if m, ok := m.Widen(s.reports()); !ok || len(m.ShardsOn(4)) != 2 || m.HasReplica(5) {
		t.Errorf("the map is %v", m)
	}
}

func TestRemovalDoesNotWaitForMemberThatNeverStarted(t *testing.T) {
	s := newScene(Everywhere)
	m, err := s.m.Join("", "n6", s.reports())
	if err == nil {
		m, err = m.Leave(2, s.reports())
	}
	if err != nil || !slices.Equal(m.System.Nodes, []kv.NodeID{1, 3, 4, 5}) {
		t.Errorf("%v, %v", m, err)
	}
}

// The removal is asked for during an election, when nobody tells that n6 has no vote.
func TestRemovalStopsWaitingForMemberThatNeverStarted(t *testing.T) {
	s := newScene(Everywhere)
	m, _ := s.m.Join("", "n6", s.reports())
	m, err := m.Leave(2, NewReports(append(s.answers[1:], kv.StatusAnswer{Node: 1})))
	if err != nil || !m.HasReplica(6) {
		t.Fatalf("%v, %v", m, err)
	}
	if m, ok := m.Widen(s.reports()); !ok || m.HasReplica(6) {
		t.Errorf("the map is %v", m)
	}
}
