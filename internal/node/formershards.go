package node

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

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
