package node

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// mapKeeper applies new shard maps to this node. If the node leads the system shard, it
// also changes the map: it removes nodes that have left, and has shards moved, split
// and merged.
type mapKeeper struct {
	*resources
	membership *membership
	cluster    clusterControl
	rebalancer rebalancer
	sizes      shardSizes
	// version is the version of the map that the node follows. Only run uses it.
	version uint64
	// announced means that the cluster has listed the node's address since the start.
	announced atomic.Bool
	// confirmed means that the leader of the system shard has told its map since the start.
	confirmed atomic.Bool
	// nameWaitsFor is the last logged reason why the map does not have the node's new name.
	nameWaitsFor string
}

// follow applies a new shard map: it updates the peers, and stores the map.
func (k *mapKeeper) follow() error {
	m := k.shards.Map()
	follow := m.Version() > k.version
	k.version = m.Version()
	if !follow || len(m.Nodes) == 0 {
		return nil
	}
	self := m.Node(k.self.ID)
	if self == nil || self.State == placement.NodeGone {
		return nil // the node stops (package lifecycle)
	}
	k.setPeers(m)
	if err := k.dir.RaiseFormat(m.System.Format); err != nil {
		return err
	}
	// node.json comes last: a node that has it needs the map to start.
	if err := lifecycle.KeepMap(k.engine, m); err != nil {
		return err
	}
	if err := k.dir.FollowMap(k.self.ID); err != nil {
		return err
	}
	return k.keepName(self)
}

// setPeers updates the other nodes in the transport and the member.
func (k *mapKeeper) setPeers(m *placement.Map) {
	peers := nodesOf(m, k.cfg.Cluster)
	var ids []kv.NodeID
	for _, peer := range peers {
		if peer.ID != k.self.ID {
			ids = append(ids, peer.ID)
		}
	}
	k.membership.setPeers(ids)
	k.transport.SetPeers(peers)
}

// finishLeaving removes leaving nodes from the map once no shard has a replica on them.
// Only the leader of the system shard does that.
func (k *mapKeeper) finishLeaving(ctx context.Context) {
	m := k.shards.Map()
	if !m.HasLeaving() || k.Standing().Leader != k.self.ID {
		return
	}
	answers, err := k.cluster.Statuses(ctx)
	if err != nil {
		return
	}
	left := verdict.Judge(m, placement.NewReports(answers)).Left()
	if len(left) == 0 || !sleep(ctx, leavePause) {
		return
	}
	for _, id := range left {
		name := m.Node(id).Name
		if err := k.cluster.changeMap(ctx, dropNode(id)); err != nil {
			k.log.Debug("a node that has left is still in the map", "name", name, "error", err)
			continue
		}
		k.log.Info("a node has left the cluster", "name", name, event.Node, event.About(id))
	}
}

// leavePause is how long a node has to end before the others remove it from the map.
const leavePause = 500 * time.Millisecond

// isDrained reports whether the node is leaving, and has no replica any more.
func (k *mapKeeper) isDrained() bool {
	threads := k.threads.get()
	if !k.isLeaving() || len(threads) == 0 {
		return false
	}
	held := 0
	for _, t := range threads {
		if !t.call(k.stopping, func(_ wire.Instant, w *worker.Worker) {
			held += len(w.Replicas().Status())
		}) {
			return false // the node stops
		}
	}
	return held == 0 && k.ownRemovals.Load() == 0
}

// drainPause is the pause between two checks of a node that leaves, maintainPause that between
// two checks for necessary changes.
const (
	drainPause    = 100 * time.Millisecond
	maintainPause = time.Second
)

// run follows the shard map and maintains it. It has a goroutine of its own because
// storing a map takes a sync.
func (k *mapKeeper) run() {
	if len(k.shards.Map().Nodes) == 0 { // now, or it would undo a move in the first second
		k.noteAnnounced()
	}
	changed := make(chan struct{}, 1)
	k.shards.Subscribe(func(*placement.Map) {
		select {
		case changed <- struct{}{}:
		default:
		}
	})
	for maintainDue := time.After(maintainPause); k.stopping.Err() == nil; {
		k.membership.drained.Store(k.isDrained())
		if err := k.follow(); err != nil {
			k.fail(err)
			return
		}
		var drainDue <-chan time.Time
		if k.isLeaving() {
			drainDue = time.After(drainPause)
		}
		select {
		case <-maintainDue:
			k.maintain()
			maintainDue = sched.Beat(maintainPause)
		case <-changed:
			k.rebalancer.follow()
		case <-drainDue:
		case <-k.stopping.Done():
		}
	}
}

func (r *resources) isLeaving() bool {
	self := r.shards.Map().Node(r.self.ID)
	return self != nil && self.State == placement.NodeLeaving
}

// confirmMap gets the cluster's current map once. That of a node that has just started may be
// of any age. It then announces the node's address without waiting for maintain, since until then
// it looks as if the node had yet to be restarted at its old one.
func (k *mapKeeper) confirmMap() {
	refresh := func() bool { return k.cluster.RefreshMap(k.stopping) == nil }
	if !poll(k.stopping, pollPause, refresh) {
		return
	}
	k.confirmed.Store(true)
	if self := k.shards.Map().Node(k.self.ID); self != nil && self.Name == k.cfg.Name {
		_ = k.announceAddress(k.stopping) // maintain tries again, and logs why
	}
}

// maintain removes nodes that have left from the map, moves replicas,
// splits and merges shards, and corrects this node's name and address.
func (k *mapKeeper) maintain() {
	ctx, cancel := context.WithTimeout(k.stopping, k.cfg.Timers.Duration(5*timing.Commit))
	defer cancel()
	k.finishLeaving(ctx)
	k.rebalancer.step(ctx)
	if k.Standing().Leader == 0 {
		return
	}
	// The name comes first: a node on another one's directory must not change its address.
	if err := k.announceName(ctx); err != nil {
		k.log.Debug("the cluster may not know the node's name yet", "error", err)
	} else if err := k.announceAddress(ctx); err != nil {
		k.log.Debug("the cluster may not know the node's address yet", "error", err)
	}
}

// announceAddress writes this node's address into the map, once after the start. If the
// map has another address later, an administrator is about to restart the node there.
func (k *mapKeeper) announceAddress(ctx context.Context) error {
	if k.cfg.Cluster.Recorded { // as in etcd, only an administrator changes the address
		k.announced.Store(true)
	}
	if k.announced.Load() {
		return nil
	}
	if len(k.shards.Map().Nodes) > 0 {
		moving, cancel := context.WithTimeout(ctx, k.cfg.Timers.Duration(timing.Commit))
		defer cancel()
		err := k.cluster.changeMap(moving, func(m *placement.Map) (placement.Map, error) {
			if self := m.Node(k.self.ID); self != nil && k.runsAt(self.Peer) {
				return *m, nil
			}
			return k.withAddress(moving, m, k.self.ID, k.cfg.AdvertisePeer)
		})
		if err != nil {
			return err
		}
	}
	k.noteAnnounced()
	return nil
}

// noteAnnounced sets announced if the list of nodes has this one's address.
func (k *mapKeeper) noteAnnounced() {
	k.announced.Store(slices.ContainsFunc(k.nodes(), func(n wire.Node) bool {
		return n.ID == k.self.ID && k.runsAt(n.Peer)
	}))
}

// runsAt reports whether an address is right for this node. One that it listens on goes before
// that among the founders: it has moved there.
func (k *mapKeeper) runsAt(address string) bool {
	return address == k.cfg.AdvertisePeer ||
		k.cfg.Cluster.PeerFromMembers && address == k.cfg.Listen
}
