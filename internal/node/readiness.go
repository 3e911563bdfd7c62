package node

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// knowledge gathers the facts for verdict.JudgeSelf, after the status of the replicas.
func (n *Node) knowledge(replicas []kv.ShardStatus) *verdict.Self {
	s := &verdict.Self{
		ID: n.self.ID, Faults: n.Findings(), Replicas: replicas,
		MapConfirmed: n.mapKeeper.confirmed.Load(), Map: n.shards.Map(),
		HasLeader: n.Standing().Leader != 0, HadAll: n.hadReplicas.Load(),
		IsNew: n.newShards.has, TenantsOverdue: n.areTenantsOverdue(),
		WasEmptied: n.former.unchecked.Load(),
		IsWidening: n.widening.Load(), IsUncompared: n.comparer.unchecked.Load(),
	}
	if lacking := n.former.lacking.Load(); lacking != nil {
		s.Lacking = *lacking
	}
	return s
}

// tenantsGrace is how long a starting node waits for the leaders of tenants, once the system shard
// has one.
const tenantsGrace = 10 * time.Second

func (n *Node) areTenantsOverdue() bool {
	if n.Standing().Leader == 0 {
		return false
	}
	n.firstLeaderAt.CompareAndSwap(nil, new(time.Now()))
	return time.Since(*n.firstLeaderAt.Load()) > tenantsGrace
}

// readiness returns the node's verdict on itself.
func (n *Node) readiness(replicas []kv.ShardStatus) verdict.Readiness {
	if n.threads.get() == nil || n.hub.Load() == nil { // which starts last
		return verdict.JudgeSelf(&verdict.Self{
			ID: n.self.ID, Faults: n.Findings(), Starting: n.membership.waitingFor(),
		})
	}
	r := verdict.JudgeSelf(n.knowledge(replicas))
	if r.HasAll {
		n.hadReplicas.Store(true)
	}
	return r
}

// waitingFor returns what a node without a replica waits for.
func (m *membership) waitingFor() string {
	state := m.state()
	if !state.Founding.Exists() {
		return state.Waiting
	}
	if refusal := m.findOldPeer(); refusal != nil {
		return "an upgrade: " + refusal.Error()
	}
	var names []string
	for _, node := range m.nodes() {
		if slices.Contains(state.unconfirmed, node.ID) {
			names = append(names, node.Name)
		}
	}
	if len(names) == 0 {
		return "its replicas to open"
	}
	if list := m.refusals(); len(list) > 0 {
		return lifecycle.WaitingFor(names, list[0].String())
	}
	return lifecycle.WaitingFor(names, "")
}

// newShardGrace is how long the new shard of a split or a tenant may lack a leader, or a
// replica here, before a node that was ready counts as not ready.
const newShardGrace = 5 * time.Second

// newShards remembers when this node first saw each shard in the map. After a start these are
// old shards too, so it only counts once the node has had all its replicas.
type newShards struct {
	mu    sync.Mutex
	since map[kv.ShardID]time.Time
}

// mapChanged takes the next map. The shards of the first one are not new.
func (y *newShards) mapChanged(m *placement.Map) {
	y.mu.Lock()
	defer y.mu.Unlock()
	first, since := y.since == nil, map[kv.ShardID]time.Time{}
	for s := range m.DataShards {
		at, known := y.since[s.ID]
		if !known && !first && (s.Parent != kv.SystemShard || s.Tenant != nil) {
			at = time.Now()
		}
		since[s.ID] = at
	}
	y.since = since
}

func (y *newShards) has(shard kv.ShardID) bool {
	y.mu.Lock()
	defer y.mu.Unlock()
	return time.Since(y.since[shard]) < newShardGrace
}

// formerShardsPause is the time between two questions, with few shards.
const formerShardsPause = 200 * time.Millisecond

// formerShards is what a node knows of the shards that an earlier directory of it may have had.
type formerShards struct {
	// isNew is true if the node got its ID at this start, so there are none.
	isNew bool
	// unchecked is true while some may lack a replica. The engine has a mark, for restarts.
	unchecked atomic.Bool
	// lacking has those that do, nil until that is known.
	lacking atomic.Pointer[[]kv.ShardID]
}

func emptiedKey() []byte { return keyspace.NodeKey(keyspace.KindEmptied) }

// noteEmptied finds out whether the node has to wait for former shards. Call it once the node has
// its role, and before its replicas open.
func (n *Node) noteEmptied() error {
	if n.membership.restarted {
		_, err := n.engine.Get(emptiedKey())
		if n.former.unchecked.Store(err == nil); errors.Is(err, engine.ErrNotFound) {
			return nil
		}
		return err
	}
	if n.former.isNew || n.membership.role() == wire.RoleFounder {
		return nil
	}
	n.former.unchecked.Store(true)
	b := n.engine.NewBatch()
	return errors.Join(b.Set(emptiedKey(), nil), b.Commit(), n.engine.Flush())
}

// awaitFormerShards waits for the shards that were moving away when the node lost its directory.
// Until their new replicas are complete, the next restart could cost them their quorum. The node
// has forgotten which shards these are, so it asks until none lacks a replica.
func (n *Node) awaitFormerShards() {
	for n.former.unchecked.Load() {
		switch lacking, ok := n.askLacking(); {
		case !ok:
		case len(lacking) > 0:
			n.former.lacking.Store(&lacking)
		default:
			b := n.engine.NewBatch()
			if err := errors.Join(b.Delete(emptiedKey()), b.Commit()); err != nil {
				n.fail(err)
			}
			n.former.unchecked.Store(false)
			return
		}
		cost := time.Duration(1 + n.shards.Map().DataShardCount()/placement.ShardsPerPause)
		if !sleep(n.stopping, formerShardsPause*cost) {
			return
		}
	}
}

// askLacking returns the shards that lack a replica. ok is false if it is too early to tell.
func (n *Node) askLacking() (lacking []kv.ShardID, ok bool) {
	// Its own replicas come first: those that it still lacks may move away too.
	if own, err := n.Status(n.stopping); err != nil || own.Joining || own.Ready {
		return nil, own.Ready
	}
	if n.RefreshMap(n.stopping) != nil {
		return nil, false
	}
	answers, err := n.Statuses(n.stopping)
	if err != nil {
		return nil, false
	}
	return lackingShards(n.shards.Map(), answers)
}

// lackingShards is verdict.Verdict.Lacking for the first node of the answers.
func lackingShards(m *placement.Map, answers []kv.StatusAnswer) (lacking []kv.ShardID, ok bool) {
	return verdict.Judge(m, placement.NewReports(answers)).Lacking(answers[0].Node)
}
