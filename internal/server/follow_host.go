package server

import (
	"context"
	"encoding/json"
	"time"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
)

// tenantsHost implements follow.Host.
type tenantsHost struct {
	*node.Node
	stores *tenantStores
}

func (h tenantsHost) Follower(ctx context.Context, id kv.ShardID) (*follow.Store, error) {
	return h.stores.Follower(ctx, id)
}

const (
	marksTopic = "marks"
	// marksTimeout keeps a node that hangs from delaying a standby's poll.
	marksTimeout = 500 * time.Millisecond
)

// replicaMark is what a replica of a tenant says of itself.
type replicaMark struct {
	Shard   kv.ShardID
	Leader  kv.NodeID
	Applied uint64
}

func (h tenantsHost) answerMarks([]byte) []byte {
	var marks []replicaMark
	for _, s := range h.TenantStates(kv.DefaultTenant) {
		marks = append(marks, replicaMark{s.Shard.ID, s.Shard.Leader, s.Shard.Applied})
	}
	answer, _ := json.Marshal(marks) // numbers can't fail
	return answer
}

// Marks returns the applied index of each leader whom most of its shard's nodes name.
func (h tenantsHost) Marks(ctx context.Context) map[kv.ShardID]uint64 {
	m := h.ShardMap()
	if len(m.Tenants) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, marksTimeout)
	defer cancel()
	var leaders []replicaMark
	votes := map[replicaMark]int{}
	for _, a := range h.AskAll(ctx, marksTopic, nil) {
		var some []replicaMark
		_ = json.Unmarshal(a.Data, &some) // a node that is down has none
		for _, r := range some {
			if votes[replicaMark{Shard: r.Shard, Leader: r.Leader}]++; r.Leader == a.Node {
				leaders = append(leaders, r)
			}
		}
	}
	marks := map[kv.ShardID]uint64{}
	for _, r := range leaders {
		s := m.Shard(r.Shard)
		if s != nil && 2*votes[replicaMark{Shard: r.Shard, Leader: r.Leader}] > len(s.Nodes) {
			marks[r.Shard] = r.Applied
		}
	}
	return marks
}
