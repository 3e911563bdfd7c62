package server

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"time"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/sched"
)

const factsTopic = "follow-facts"

// facts returns this node's facts about all tenants that have a source, the default one too.
func (all *tenantStores) facts() map[kv.ShardID]follow.Facts {
	facts := map[kv.ShardID]follow.Facts{}
	for id, store := range all.of(all.node, kv.DefaultTenant).Awake {
		if f, needed := store.Facts(); needed {
			facts[id] = f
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
	for had := false; sched.AwaitBeat(all.ctx, follow.FactsPause); {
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
		for id, store := range all.of(all.node, kv.DefaultTenant).Awake {
			store.Hear(heard[id], askedAt)
		}
	}
}

// listTopic is a list of numbers that each node has for a tenant. Its query is a revision and the
// tenant.
type listTopic[T ~int64 | ~uint64] struct {
	name string
	list func(s *follow.Store, after kv.Revision) []T
}

var (
	forwardedTopic = listTopic[kv.Revision]{"forwarded", (*follow.Store).Forwarded}
	renewedTopic   = listTopic[kv.LeaseID]{
		"renewed", func(s *follow.Store, _ kv.Revision) []kv.LeaseID { return s.Renewed() },
	}
)

// serve lets the node answer the topic.
func (t listTopic[T]) serve(all *tenantStores) {
	all.node.Answer(t.name, func(query []byte) (answer []byte) {
		after, n := binary.Varint(query)
		id, _ := binary.Uvarint(query[max(n, 0):])
		if store, ok := all.byShard.Load(kv.ShardID(id)); ok {
			list := t.list(store.(*tenantStore).Store, kv.Revision(after))
			answer, _ = json.Marshal(list) // numbers can't fail
		}
		return answer
	})
}

// ask joins the lists of all nodes that answer.
func (t listTopic[T]) ask(
	ctx context.Context, n *node.Node, tenant kv.ShardID, after kv.Revision,
) (all []T) {
	query := binary.AppendUvarint(binary.AppendVarint(nil, int64(after)), uint64(tenant))
	for _, a := range n.AskAll(ctx, t.name, query) {
		var some []T
		_ = json.Unmarshal(a.Data, &some) // a node that is down has none
		all = append(all, some...)
	}
	return all
}

// layout implements follow.Config.Layout.
func (s *Server) layout() follow.Layout {
	m := s.node.ShardMap()
	return follow.Layout{
		HasSplit: m.Oracle() == kv.SystemShard, HasTenants: len(m.Tenants) > 0,
		RestoredAt: s.node.RestoredAt(), Founding: s.node.Founding(),
	}
}
