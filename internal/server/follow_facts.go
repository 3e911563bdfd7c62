package server

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"time"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

const (
	factsTopic = "follow-facts"
	// The query of renewedTopic is a tenant.
	renewedTopic = "renewed"
)

// facts returns this node's facts about all tenants that have a source, the default one too.
func (all *tenantStores) facts() map[kv.ShardID]follow.Facts {
	facts := map[kv.ShardID]follow.Facts{}
	for id, store := range all.byShard.Range {
		if f, needed := store.(*tenantStore).Facts(); needed {
			facts[id.(kv.ShardID)] = f
		}
	}
	return facts
}

func (all *tenantStores) answerFacts([]byte) []byte {
	answer, _ := json.Marshal(all.facts()) // it has no type that can fail
	return answer
}

// exchangeFacts tells the stores what the other nodes know, until the server stops. One request to
// each node serves all tenants.
func (all *tenantStores) exchangeFacts() {
	for had := false; (sched.RealTime{}).Sleep(all.ctx, follow.FactsPause); {
		has := len(all.facts()) > 0
		if !has && !had {
			continue
		}
		had = has
		askedAt, heard := time.Now(), map[kv.ShardID][]follow.Facts{}
		for _, a := range all.node.AskAll(all.ctx, factsTopic, nil) {
			var facts map[kv.ShardID]follow.Facts
			_ = json.Unmarshal(a.Data, &facts) // a node that is down has none
			for id, f := range facts {
				heard[id] = append(heard[id], f)
			}
		}
		for id, store := range all.byShard.Range {
			store.(*tenantStore).Hear(heard[id.(kv.ShardID)], askedAt)
		}
	}
}

func (all *tenantStores) answerRenewed(query []byte) []byte {
	id, _ := binary.Uvarint(query)
	t, ok := all.byShard.Load(kv.ShardID(id))
	if !ok {
		return nil
	}
	answer, _ := json.Marshal(t.(*tenantStore).Renewed()) // numbers can't fail
	return answer
}

// askRenewed implements follow.Config.Renewed.
func (s *Server) askRenewed(ctx context.Context, tenant kv.ShardID) (all []kv.LeaseID) {
	for _, a := range s.node.AskAll(ctx, renewedTopic, binary.AppendUvarint(nil, uint64(tenant))) {
		var some []kv.LeaseID
		_ = json.Unmarshal(a.Data, &some) // a node that is down renews none
		all = append(all, some...)
	}
	return all
}

// layout implements follow.Config.Layout.
func (s *Server) layout() follow.Layout {
	m := s.node.ShardMap()
	return follow.Layout{
		HasSplit: m.Oracle() == kv.SystemShard, HasTenants: len(m.Tenants) > 0,
		RestoredAt: s.node.RestoredAt(), IsJustRestored: s.node.IsJustRestored(),
	}
}
