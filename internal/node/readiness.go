package node

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// holdsAll reports whether there is a replica here of each shard that should have one.
func (n *Node) holdsAll(shards []kv.ShardStatus) bool {
	held := n.shardsOf(n.self.ID)
	isNew := func(s *placement.Shard) bool { return n.hadCopies.Load() && n.newShards.has(s.ID) }
	return len(shards) >= len(held) || len(shards) >= len(slices.DeleteFunc(held, isNew))
}

// notReady returns what the node waits for, "" if it serves. joining means that it
// waits for a complete copy of one of its shards. The next node is restarted when this one is
// ready, so it waits for all that a current map gives it: its first one may lack any number. Once
// it has had them, it doesn't wait for those that are added: after the removal of a node, all
// others may get some at once.
func (n *Node) notReady(shards []kv.ShardStatus) (waiting string, joining bool) {
	if n.threads.get() == nil || n.hub.Load() == nil { // which starts last
		return n.membership.waitingFor(), true
	}
	here := make(map[kv.ShardID]*kv.ShardStatus, len(shards))
	for i := range shards {
		here[shards[i].ID] = &shards[i]
	}
	// The map is read after this, so it is no older.
	system := here[kv.SystemShard]
	knowsShards := n.mapKeeper.confirmed.Load() || system != nil && !system.Joining
	var incomplete, leaderless, alone []kv.ShardID
	hadAll, hasKeys := n.hadCopies.Load(), false
	for _, id := range dueShards(n.shardsOf(n.self.ID), here, !hadAll) {
		hasKeys = hasKeys || id != kv.SystemShard
		switch st, ok := here[id]; {
		case hadAll && (!ok || st.Joining || st.Leader == 0 && n.newShards.has(id)):
		case ok && st.Leader == 0:
			leaderless = append(leaderless, id)
		case !ok || st.Joining:
			incomplete = append(incomplete, id)
		case silentMajority(st.Replicas):
			alone = append(alone, id)
		}
	}
	if knowsShards && hasKeys && len(incomplete)+len(leaderless) == 0 {
		n.hadCopies.Store(true)
	}
	var reasons []string
	tell := func(what string, shards []kv.ShardID) {
		if len(shards) > 0 {
			reasons = append(reasons, what+" "+listShards(shards))
		}
	}
	tell("the other nodes to send it the data of", incomplete)
	tell("leaders of", leaderless)
	tell("a majority of the nodes of", alone)
	if len(reasons) == 0 && (n.Standing().Leader == 0 || !knowsShards && !hadAll) {
		reasons = append(reasons, "an answer of the leader of shard 0, on another node")
	}
	if len(reasons) > 0 && isMergedToOne(n.shards.Map()) && (n.Standing().Leader == 0 ||
		slices.Contains(leaderless, kv.SystemShard) || slices.Contains(alone, kv.SystemShard)) {
		reasons = append(reasons, "no key can be read or written without shard 0, the system "+
			"shard, which still gives the revisions after a merge")
	}
	return strings.Join(reasons, "; "), len(incomplete) > 0
}

// dueShards returns the shards of which a node should have a replica: those of the map and, if
// withChildren, those of the splits that its replicas have made and the map has not finished.
func dueShards(
	mapped []*placement.Shard, here map[kv.ShardID]*kv.ShardStatus, withChildren bool,
) (due []kv.ShardID) {
	for _, s := range mapped {
		due = append(due, s.ID)
		st := here[s.ID]
		if withChildren && s.Split != nil && st != nil && bytes.Equal(st.End, s.Split.At) {
			due = append(due, s.Split.Child)
		}
	}
	return due
}

// isMergedToOne reports whether a single shard of keys needs the system shard. The list of shards
// does not show that, as it does if there are several.
func isMergedToOne(m *placement.Map) bool {
	return len(m.Shards) == 1 && m.Oracle() == kv.SystemShard
}

// silentMajority reports whether a majority of voters is silent, so that their leader,
// which made the list, can't commit.
func silentMajority(replicas []kv.ReplicaStatus) bool {
	voters, well := 0, 0
	for _, r := range replicas {
		if !r.Learner {
			voters++
		}
		if !r.Learner && !r.Silent {
			well++
		}
	}
	return voters > 0 && well < voters/2+1
}

// shardsNamedMax is the maximum number of shards that a message names.
const shardsNamedMax = 8

func listShards(shards []kv.ShardID) string { return kv.NameShards(shards, shardsNamedMax) }

// waitingFor returns what a node without a replica waits for.
func (m *membership) waitingFor() string {
	state := m.state()
	if !state.Founding.Exists() {
		return state.Waiting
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

// newShardGrace is how long a shard that was just split off may lack a leader, or a
// replica here, before a node that was ready counts as not ready.
const newShardGrace = 5 * time.Second

// newShards remembers when this node first saw each shard in the map. After a start these are
// old shards too, so it only counts once the node has had all its copies.
type newShards struct {
	mu    sync.Mutex
	since map[kv.ShardID]time.Time
}

// mapChanged takes the next map. The shards of the first one are not new.
func (y *newShards) mapChanged(m *placement.Map) {
	y.mu.Lock()
	defer y.mu.Unlock()
	first, since := y.since == nil, map[kv.ShardID]time.Time{}
	for _, s := range m.Shards {
		at, known := y.since[s.ID]
		if !known && !first && s.Parent != kv.SystemShard {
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

// formerShardsPause is the time between two questions, for each shardsPerPause shards.
const formerShardsPause = 200 * time.Millisecond

// formerShards is what a node knows of the shards that an earlier directory of it may have had.
type formerShards struct {
	// isNew tells that the node got its ID at this start, so there are none.
	isNew bool
	// unchecked tells that some may lack a copy. The engine has a mark as long, for a restart.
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

// waitingForFormerShards returns what awaitFormerShards waits for, "" for nothing.
func (n *Node) waitingForFormerShards() string {
	switch lacking := n.former.lacking.Load(); {
	case !n.former.unchecked.Load():
	case lacking != nil:
		return "other nodes to complete the copies of " + listShards(*lacking) +
			", which its former data directory may have had"
	case len(n.shardsOf(n.self.ID)) <= len(n.shards.Map().Shards): // some are elsewhere
		return "the leaders of the shards on other nodes to answer"
	}
	return ""
}

// awaitFormerShards waits for the shards that were moving away when the node lost its directory.
// They can't bear the next restart until another node has its copy. The node has forgotten which
// these are, so it asks until none lacks a copy.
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
		cost := time.Duration(1 + len(n.shards.Map().Shards)/shardsPerPause)
		select {
		case <-time.After(formerShardsPause * cost):
		case <-n.stopping.Done():
			return
		}
	}
}

// askLacking returns the shards that lack a copy. ok is false if it is too early to tell.
func (n *Node) askLacking() (lacking []kv.ShardID, ok bool) {
	// Its own copies come first: those that it still lacks may move away too.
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

// lackingShards is placement.Safety.Lacking for the first node of the answers.
func lackingShards(m *placement.Map, answers []kv.StatusAnswer) (lacking []kv.ShardID, ok bool) {
	for _, a := range answers {
		if errors.Is(a.Err, errNoStatus) {
			return nil, true // an earlier version never tells
		}
	}
	return placement.Assess(m, placement.NewReports(answers)).Lacking(answers[0].Node)
}
