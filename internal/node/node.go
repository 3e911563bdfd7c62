package node

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/archive"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/member"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/transport"
	"github.com/miruvor/miruvor/internal/wire"
)

// tickInterval is the unit of elections and heartbeats.
const tickInterval = 50 * time.Millisecond

// Node is a running node. Its parts have the resources, and pointers to the other parts
// that they need. store, statusRounds and clusterAdmin implement most of its interface.
type Node struct {
	*resources
	*store
	*statusRounds
	*clusterAdmin
	space      *space
	membership *membership
	mapKeeper  *mapKeeper
	snapshots  *snapshotSender
	backups    *archive.Scheduler
	newShards  newShards
	// hadCopies tells that the node has had full copies of all its shards since it started.
	hadCopies atomic.Bool
	former    formerShards
	// hub is nil until the member's role is decided.
	hub atomic.Pointer[hub]
	// stopErr is the result of Stop.
	stopOnce sync.Once
	stopErr  error
}

// Start opens the directory, binds the peer address and joins the cluster. It returns
// while the cluster still forms: Status tells when the node is ready. It refuses an
// invalid cfg, directory or address before it changes anything.
func Start(cfg Config) (*Node, error) { return StartContext(context.Background(), cfg) }

// StartContext is Start. If ctx ends while the node asks to join a cluster, it returns the
// cause. ctx has no effect on a node that has started.
func StartContext(ctx context.Context, cfg Config) (*Node, error) {
	n, err := startOnce(ctx, cfg)
	if errors.Is(err, errJoinsLate) {
		return startOnce(ctx, cfg)
	}
	return n, err
}

func startOnce(ctx context.Context, cfg Config) (*Node, error) {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := probe(cfg.Listen); err != nil {
		return nil, err
	}
	cfg, err := prepareRename(ctx, cfg)
	if err != nil {
		return nil, err
	}
	shards, err := cfg.Cluster.layout().Build()
	if err != nil {
		return nil, err
	}
	dir, joined, err := openAndJoin(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if dir.desc.Node != 0 {
		shards.System.Epoch = 0 // loadMap gets the current map
	}
	n := newNode(&resources{
		cfg: cfg, log: cfg.Logger, dir: dir, shards: placement.NewSource(&shards),
		measured: newMeasured(), stopped: make(chan struct{}),
		failure: failure{
			path: dir.path, failed: make(chan error, 1), engineDown: make(chan struct{}),
		},
	})
	opened := make(chan error, 1)
	go func() {
		err := n.open(ctx, joined)
		if err != nil {
			err = errors.Join(explainOpen(cfg.Dir, err), n.close())
		}
		opened <- err
	}()
	if err := n.awaitOpened(opened); err != nil {
		return nil, err
	}
	return n, nil
}

// awaitOpened waits for the result of open, which never comes if the engine fails
// meanwhile and keeps its locks.
func (n *Node) awaitOpened(opened <-chan error) error {
	select {
	case err := <-opened:
		return err
	case <-n.engineDown:
	}
	select {
	case err := <-opened:
		return err
	case <-time.After(engineDownCloseMax):
		go func() {
			if <-opened == nil {
				_ = n.close()
			}
		}()
		return n.untaken()
	}
}

// newNode creates the parts of a node, and connects them.
func newNode(r *resources) *Node {
	r.stopping, r.stop = context.WithCancel(context.Background())
	n := &Node{resources: r}
	n.space = &space{resources: r}
	n.membership = &membership{
		resources: r, received: make(chan greeting, receivedMax), changes: make(chan func()),
	}
	n.store = &store{
		resources: r, space: n.space, membership: n.membership,
		limiters: newShardLimiters(r.cfg.RequestTimeout, r.cfg.MemoryBytes),
	}
	n.space.raiseAlarm = n.store.RaiseAlarm
	n.statusRounds = &statusRounds{
		resources: r, statuses: newStatuses(r.cfg.hooks.clock()), own: n.Status,
	}
	n.clusterAdmin = &clusterAdmin{resources: r, node: n}
	n.mapKeeper = &mapKeeper{
		resources: r, membership: n.membership, cluster: n,
		unknown:    map[kv.NodeID]unknownNode{},
		rebalancer: rebalancer{resources: r, cluster: n, statuses: n.statuses},
	}
	n.space.isMapCurrent = n.mapKeeper.confirmed.Load
	n.snapshots = &snapshotSender{
		resources: r,
		slots:     make(chan struct{}, streamsMax), pacer: pacer{rate: r.cfg.SnapshotRate},
		room:  snapshotRoom{measure: func() (int64, int64) { return r.dir.room(dirEngine) }},
		turns: newTurns(),
	}
	n.backups = archive.NewScheduler(r.cfg.Backups, n, r.log)
	r.shards.Subscribe(n.limiters.mapChanged)
	r.shards.Subscribe(n.newShards.mapChanged)
	return n
}

// probe makes sure that an address can be bound.
func probe(address string) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return kv.Invalid("peer: %v", ExplainListen(address, err))
	}
	return l.Close()
}

// open builds the node from the bottom up.
func (n *Node) open(ctx context.Context, joined *transport.Joined) error {
	if err := n.dir.complete(); err != nil {
		return err
	}
	// Opening the storage changes its files, so a node that is alone by its configuration asks
	// before that. Others need the map to know.
	alone := n.dir.desc.Node == 0 && len(n.cfg.Cluster.Members) == 1
	if alone {
		if err := n.refuseOtherCluster(); err != nil {
			return err
		}
	}
	if err := n.openStorage(); err != nil {
		return err
	}
	if err := n.joinLate(ctx); err != nil {
		return err
	}
	if err := n.loadMap(ctx, joined); err != nil {
		return err
	}
	if len(n.shards.Map().Nodes) == 1 { // alone by the map: it was renamed, or has split a shard
		if err := n.refuseOtherCluster(); err != nil {
			return err
		}
	}
	if err := n.membership.open(); err != nil {
		return err
	}
	n.mapKeeper.foundsAlone = alone && !n.membership.restarted
	_, err := transport.Listen(transport.Options{
		Cluster: n.dir.desc.Cluster,
		Origin:  n.dir.desc.origin(),
		Members: n.listFounders(),
		Self:    n.self,
		Peers:   n.nodes(),
		Listen:  n.cfg.Listen,
		Limits:  transport.Limits{InboundMax: inboundMax(n.cfg.FilesMax, len(n.nodes()))},
		Formats: wire.Formats{Min: member.Format, Max: member.Format},
		Handler: handler{n},
		Started: func(t *transport.Transport) { n.transport = t },
		Answers: n.answers(),
		TLS:     n.cfg.Cluster.TLS,
		Logger:  n.log,
	})
	if err != nil {
		return err
	}
	n.former.isNew = joined != nil && joined.New
	n.suggestAddresses()
	for _, address := range n.cfg.Cluster.Join {
		n.running.Go(func() { n.mapKeeper.findMember(address) })
	}
	if joined != nil { // it has told its address, and must not undo a move that follows
		n.mapKeeper.noteAnnounced()
	}
	n.running.Go(n.membership.run)
	n.running.Go(n.runThreads)
	n.running.Go(n.space.run)
	n.running.Go(n.mapKeeper.run)
	n.running.Go(n.mapKeeper.findNewMembers)
	n.running.Go(func() {
		n.mapKeeper.confirmMap()
		n.awaitFormerShards()
	})
	n.running.Go(n.statusRounds.answer)
	n.running.Go(n.store.repairLeases)
	n.running.Go(func() { n.backups.Run(n.stopping) })
	return nil
}

func (n *Node) answers() transport.Answers {
	return transport.Answers{Join: n.join, Map: n.mapKeeper.tellMap, Authorize: n.authorizePeer}
}
