package verdict

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// scene is a cluster of five nodes that all answer. The system shard and shard 1 are on the first
// ones, and led by n1.
type scene struct {
	m       placement.Map
	answers []kv.StatusAnswer
}

func newScene(replicas int) *scene {
	ids := []kv.NodeID{1, 2, 3, 4, 5}
	m, _ := placement.Layout{Nodes: ids, Shards: 1, Replicas: replicas}.Build()
	m.System.Replicas = replicas
	s := &scene{m: m}
	for _, id := range ids {
		s.m.Nodes = append(s.m.Nodes, placement.Node{ID: id, Name: id.String(), Peer: id.String()})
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

func (s *scene) stop(node int)               { s.answers[node-1].Err = errors.New("it is down") }
func (s *scene) reports() *placement.Reports { return placement.NewReports(s.answers) }

func (s *scene) openMerge() {
	s.m.System.Merged = []placement.Merged{{ID: 2, Into: 1, Open: true}}
}

func TestMayGo(t *testing.T) {
	for _, c := range []struct {
		change func(*scene)
		want   string
	}{
		{func(*scene) {}, "<nil>"},
		{func(s *scene) { s.stop(3) }, "<nil>"},
		{func(s *scene) { s.m.Shards[0].Split = &placement.Split{} }, "<nil>"},
		{func(s *scene) { s.at(1, 1).Replicas[2].Node = 4 }, "it still has shard 1"},
		{func(s *scene) { s.m.System.Nodes[2] = 4 }, "it still has shard 0"},
		{func(s *scene) { s.at(1, 1).Changing = true }, "shard 1 is changing its voters"},
		{func(s *scene) { s.at(2, 1).Term++ }, "shard 1 has no leader that answers"},
		{func(s *scene) { s.at(1, 1).End = []byte("m") }, "shard 1 is being split or merged"},
		{func(s *scene) { s.m.System.Epoch++ }, "shard 0 follows an old shard map"},
		{
			func(s *scene) { s.openMerge(); s.stop(3) },
			"shard 1 is finishing a merge, and waits for n3",
		},
		{
			func(s *scene) { s.at(2, 1).Joining, s.at(3, 1).Joining = true, true },
			"shard 1 has no majority that is up to date",
		},
	} {
		s := newScene(3)
		c.change(s)
		if got := fmt.Sprint(Judge(&s.m, s.reports()).MayGo(4)); got != c.want {
			t.Errorf("%s, want %s", got, c.want)
		}
	}
}

func TestSurvives(t *testing.T) {
	for name, c := range map[string]struct {
		replicas, want int
		change         func(*scene)
	}{
		"two of five":       {2, 0, func(*scene) {}},
		"three of five":     {3, 1, func(*scene) {}},
		"all five":          {5, 2, func(*scene) {}},
		"a spare is down":   {3, 1, func(s *scene) { s.stop(5) }},
		"a voter is down":   {5, 1, func(s *scene) { s.stop(5) }},
		"no leader":         {5, 0, func(s *scene) { s.stop(1) }},
		"one is silent":     {5, 1, func(s *scene) { s.at(1, 1).Replicas[4].Silent = true }},
		"one has no vote":   {5, 1, func(s *scene) { s.at(1, 1).Replicas[4].Learner = true }},
		"one was emptied":   {5, 1, func(s *scene) { s.answers[4].Status.Shards = nil }},
		"one lacks a merge": {3, 0, func(s *scene) { s.openMerge(); s.at(3, 1).End = []byte("m") }},
	} {
		s := newScene(c.replicas)
		c.change(s)
		if got := Judge(&s.m, s.reports()).Survives; got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

// With a majority that answers and can't write, status must not speak of one more failure.
func TestMajorityThatCannotWrite(t *testing.T) {
	for kind, serves := range map[kv.FindingKind]bool{
		health.DiskFull: false, health.DiskHung: false, health.FileDamaged: true,
	} {
		s := newScene(3)
		for _, node := range []kv.NodeID{2, 3} {
			fault := kv.Finding{Kind: kind, Node: node, Severity: kv.SeverityFailed}
			s.answers[0].Status.Findings = append(s.answers[0].Status.Findings, fault)
		}
		v := Judge(&s.m, s.reports())
		if v.Serves != serves || v.Survives > 0 || v.Has(ShardStalled) == serves ||
			strings.Contains(fmt.Sprint(v.Findings), "one more") {
			t.Errorf("%s: serves: %v, survives %d, with %v", kind, v.Serves, v.Survives, v.Findings)
		}
	}
}

// A leader with a majority of its own still needs the system shard's for its revisions.
func TestLeaderCutOffFromTheSystemShard(t *testing.T) {
	for _, isMutual := range []bool{false, true} {
		s, second := newScene(3), kv.ShardStatus{ID: 2, Leader: 3, Start: []byte("m")}
		for node := 1; node <= 3; node++ {
			status := &s.answers[node-1].Status
			status.Node, status.Ready = kv.NodeID(node), true
			status.Nodes = []kv.NodeStatus{{ID: status.Node}}
			status.Shards = append(status.Shards, second)
			s.at(node, 1).End = []byte("m")
		}
		s.answers = s.answers[:3]
		s.at(3, 2).Replicas = s.at(1, 1).Replicas
		s.answers[0].Status.Findings = []kv.Finding{{Kind: health.NodeDown, Node: 3}}
		if isMutual {
			s.answers[2].Status.Findings = []kv.Finding{{Kind: health.NodeDown, Node: 1}}
		}
		if v := Judge(nil, s.reports()); v.Serves == isMutual || v.Has(ShardDown) != isMutual {
			t.Errorf("mutual %v: serves: %v, with %v", isMutual, v.Serves, v.Findings)
		}
	}
}
