package survey

import (
	"errors"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
)

type nodeAnswers = []kv.StatusAnswer

// threeNodes returns the answers of n1 and n2 in a cluster of three, with n3 down. n1
// leads shards 0 and 1, n2 leads shard 2.
func threeNodes() []kv.StatusAnswer {
	nodes := []kv.NodeStatus{{ID: 1, Name: "n1"}, {ID: 2, Name: "n2"}, {ID: 3, Name: "n3"}}
	everywhere := []kv.ReplicaStatus{{ID: 1, Node: 1}, {ID: 2, Node: 2}, {ID: 3, Node: 3}}
	shard := func(id kv.ShardID, start, end string, leader, self kv.NodeID) kv.ShardStatus {
		s := kv.ShardStatus{ID: id, Leader: leader, Term: 2, Start: []byte(start)}
		if end != "" {
			s.End = []byte(end)
		}
		if leader == self {
			s.Replicas = everywhere
		}
		return s
	}
	var views []kv.StatusAnswer
	for self := kv.NodeID(1); self <= 2; self++ {
		views = append(views, kv.StatusAnswer{Status: kv.Status{
			Cluster: 7, Node: self, Name: nodes[self-1].Name, Ready: true, Nodes: nodes,
			Shards: []kv.ShardStatus{
				shard(0, "", "", 1, self), shard(1, "", "m", 1, self), shard(2, "m", "", 2, self),
			},
		}})
	}
	return views
}

// need is a case of TestDoesWithout: do changes the answers of n1 and n2, and want is
// in the result.
type need struct {
	name  string
	owner repair.Owner
	do    func(views nodeAnswers) nodeAnswers
	want  string
}

var n3 = repair.Owner{Name: "n3", Cluster: 7}

var needs = []need{
	{"fine", n3, func(v nodeAnswers) nodeAnswers { return v }, ""},
	{"unknown name of the cluster", repair.Owner{Name: "n3"}, func(v nodeAnswers) nodeAnswers {
		return v
	}, ""},
	{"another cluster", repair.Owner{Name: "n3", Cluster: 8}, func(v nodeAnswers) nodeAnswers {
		return v
	}, "belongs to cluster"},
	{"no such node", repair.Owner{Name: "n4", Cluster: 7}, func(v nodeAnswers) nodeAnswers {
		return v
	}, `no node "n4"`},
	{"it runs", repair.Owner{Name: "n2", Cluster: 7}, func(v nodeAnswers) nodeAnswers {
		return v
	}, "n2 is running"},
	{"one more is down", n3, func(v nodeAnswers) nodeAnswers {
		return v[:1]
	}, "shard 0 needs 2 full copies, and without this one there is 1 (n1); that of n2 is not"},
	{"one more is not ready", n3, func(v nodeAnswers) nodeAnswers {
		v[1].Status.Ready, v[1].Status.Waiting = false, "a comparison"
		return v
	}, "shard 0 needs 2 full copies, and without this one there is 1 (n1)"},
	{"one more has nothing yet", n3, func(v nodeAnswers) nodeAnswers {
		v[1].Status.Shards = nil
		v[0].Status.Shards[2].Leader = 1
		v[0].Status.Shards[2].Replicas = v[0].Status.Shards[0].Replicas
		return v
	}, "shard 2 needs 2 full copies, and without this one there is 1 (n1)"},
	{"one more is being filled", n3, func(v nodeAnswers) nodeAnswers {
		v[1].Status.Shards[1].Joining = true
		return v
	}, "shard 1 needs 2 full copies"},
	{"one more has another replica than its leader knows", n3, func(v nodeAnswers) nodeAnswers {
		v[1].Status.Shards[1].Replica = 4
		return v
	}, "shard 1 needs 2 full copies"},
	{"one more lacks what was committed", n3, func(v nodeAnswers) nodeAnswers {
		for i := range v {
			v[i].Status.Shards[1].Commit = 11
		}
		return v
	}, "shard 1 needs 2 full copies, and without this one there is 0"},
	{"the voters are changing", n3, func(v nodeAnswers) nodeAnswers {
		v[0].Status.Shards[1].Changing = true
		return v
	}, "shard 1 is changing its voters"},
	{"one more is damaged, as 0.4.0 reports that", n3, func(v nodeAnswers) nodeAnswers {
		v[0].Status.Findings = []kv.Finding{
			{Kind: "file_damaged", Node: 2, Severity: kv.SeverityDegraded},
		}
		return v
	}, "shard 0 needs 2 full copies"},
	{"no leader", n3, func(v nodeAnswers) nodeAnswers {
		for i := range v {
			v[i].Status.Shards[1].Leader, v[i].Status.Shards[1].Replicas = 0, nil
		}
		return v
	}, "shard 1 has no leader"},
	{"led by itself", n3, func(v nodeAnswers) nodeAnswers {
		for i := range v {
			v[i].Status.Shards[1].Leader = 3
		}
		return v
	}, "shard 1 has no leader among the others"},
	{"a shard of which nobody tells", n3, func(v nodeAnswers) nodeAnswers {
		for i := range v {
			v[i].Status.Shards = v[i].Status.Shards[:2]
		}
		return v
	}, "not all shards"},
	{"alone", n3, func(v nodeAnswers) nodeAnswers {
		v[0].Status.Nodes = []kv.NodeStatus{{ID: 3, Name: "n3"}}
		v[0].Status.Node, v[0].Status.Name = 3, "n3"
		return v[:1]
	}, "the only node"},
}

func TestDoesWithout(t *testing.T) {
	for _, test := range needs {
		err := errors.Join(NewRebuild(test.owner, test.do(threeNodes())).Refusals()...)
		if test.want == "" && err != nil ||
			test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%s: %v, want %q", test.name, err, test.want)
		}
	}
}
