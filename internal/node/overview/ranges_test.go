package overview_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

// follower returns a follower's status of a shard. An empty end is no bound.
func follower(id kv.ShardID, start, end string, applied uint64) kv.ShardStatus {
	s := kv.ShardStatus{ID: id, Start: []byte(start), Applied: applied, Commit: applied}
	if end != "" {
		s.End = []byte(end)
	}
	return s
}

// leader returns a leader's status of a shard, which is to be merged into another, 0 for none.
func leader(id kv.ShardID, start, end string, into kv.ShardID) kv.ShardStatus {
	s := follower(id, start, end, 10)
	s.Leader, s.Replicas, s.MergesInto = 1, []kv.ReplicaStatus{{ID: 1, Node: 1}}, into
	return s
}

func TestShardsDoNotOverlap(t *testing.T) {
	type node = []kv.ShardStatus
	for name, test := range map[string]struct {
		first, second node
		want          string
	}{
		"a follower has not heard of a merge": {
			node{leader(1, "", "", 0)},
			node{follower(1, "", "m", 9), follower(2, "m", "", 9)},
			"1:-",
		},
		"nor has the leader of the merged shard": {
			node{follower(1, "", "", 11)}, node{leader(2, "m", "", 1)}, "1:-",
		},
		"a follower has merged before its leader": {
			node{leader(1, "", "m", 0)}, node{follower(1, "", "", 11)}, "1:-",
		},
		"split again at the same key": {
			node{leader(1, "", "m", 0), follower(3, "m", "", 1)},
			node{leader(2, "m", "", 1)},
			"1:-m 3:m-",
		},
		"a follower has split before its leader": {
			node{leader(1, "", "", 0)},
			node{follower(1, "", "m", 11), follower(2, "m", "", 1)},
			"1:-m 2:m-",
		},
		"the only copy that answers has missed a split": {
			node{leader(2, "m", "", 0)}, node{follower(1, "", "", 9)}, "1:-m 2:m-",
		},
	} {
		answers := threeNodes()[:2]
		answers[0].Status.Shards, answers[1].Status.Shards = test.first, test.second
		var got []string
		for _, s := range overview.Merge(answers).Shards {
			got = append(got, fmt.Sprintf("%d:%s-%s", s.ID, s.Keys().Start, s.Keys().End))
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s: the shards are %s, want %s", name, got, test.want)
		}
	}
}
