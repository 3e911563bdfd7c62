package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/backup/archive"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/net/transport"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// tickInterval is the longest time between two ticks.
const tickInterval = timing.HeartbeatDefault / timing.HeartbeatTicks

// Node is a running node. Its parts have the resources, and pointers to the other parts
// that they need. store, statusRounds and clusterAdmin implement most of its interface.
type Node struct {
	*resources
	*store
	*statusRounds
	*clusterAdmin
	ticker      *ticker
	space       *space
	monitor     *monitor
	membership  *membership
	mapKeeper   *mapKeeper
	snapshots   *snapshotSender
	comparer    *comparer
	backups     *archive.Scheduler
	newShards   newShards
	tenants     tenants
	tenantModes *tenantModes
	// hadReplicas is verdict.Self.HadAll.
	hadReplicas atomic.Bool
	// firstLeaderAt is when readiness first found a leader of the system shard.
	firstLeaderAt atomic.Pointer[time.Time]
	former        formerShards
	// survival is what the metrics last found, nil at first.
	survival atomic.Pointer[survival]
	// hub is nil until the member's role is decided.
	hub atomic.Pointer[hub]
	// wantsToStop is set by AskToStop.
	wantsToStop atomic.Bool
	// stopErr is the result of Stop.
	stopOnce sync.Once
	stopErr  error
}

// Start opens the directory, binds the peer address and joins the cluster. It returns
// while the cluster still forms: Status tells when the node is ready. It refuses an
// invalid cfg, directory or address before it changes anything.
func Start(cfg Config) (*Node, error) { return StartContext(context.Background(), cfg) }

// StartContext is Start. If ctx ends while the node asks to join a cluster, it returns the
// cause. That also ends a wait for disk space. ctx has no effect on a node that has started.
func StartContext(ctx context.Context, cfg Config) (*Node, error) {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := cfg.checkListen(); err != nil {
		return nil, err
	}
	cfg, err := prepareRename(ctx, cfg)
	if err != nil {
		return nil, err
	}
	// The directory comes first: a node that fails on it must not have become a member.
	dir, isNew, err := openDirectory(cfg)
	if err != nil {
		return nil, err
	}
	n := newNode(&resources{
		cfg: cfg, log: cfg.Logger, dir: dir,
		measured: newMeasured(), stopped: make(chan struct{}),
		failure: newFailure(dir.Path),
	})
	if !isNew {
		n.waitForRoomAtStart(ctx)
	}
	opened := make(chan error, 1)
	go func() {
		err := n.open(ctx, isNew)
		if err != nil {
			err = errors.Join(datadir.ExplainOpen(cfg.Dir, err), n.close())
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
	n := &Node{resources: r, ticker: newTicker(r.cfg.Timers.Settings().Tick())}
	r.wall.offset = r.cfg.hooks.wallOffset
	n.space = &space{resources: r}
	n.monitor = &monitor{node: n}
	n.membership = newMembership(r)
	n.clusterAdmin = &clusterAdmin{resources: r, node: n}
	n.store = &store{
		resources: r, space: n.space, membership: n.membership, admin: n.clusterAdmin,
		limiters: newShardLimiters(r.cfg.RequestTimeout, r.cfg.MemoryBytes),
		ledger:   r.newLedger(), granted: newGrantedLeases(),
	}
	n.space.raiseAlarm = n.store.RaiseAlarm
	n.comparer = newComparer(n)
	n.statusRounds = &statusRounds{
		resources: r, statuses: newStatuses(r.cfg.hooks.clock()), own: n.Status,
		membership: n.membership,
	}
	n.mapKeeper = &mapKeeper{
		resources: r, membership: n.membership, cluster: n,
		rebalancer: rebalancer{resources: r, cluster: n, statuses: n.statuses},
	}
	n.space.isMapCurrent = n.mapKeeper.confirmed.Load
	n.snapshots = &snapshotSender{
		resources: r,
		slots:     make(chan struct{}, streamsMax),
		throttle:  newSnapshotThrottle(r.cfg.SnapshotRate),
		room: snapshotRoom{
			measure: func() (int64, int64) { return r.dir.Room(datadir.EngineDir) },
		},
	}
	n.backups = archive.NewScheduler(r.cfg.Backups, n, r.log)
	return n
}

// open builds the node from the bottom up.
func (n *Node) open(ctx context.Context, isNew bool) error {
	if err := n.membership.open(ctx, isNew); err != nil {
		return err
	}
	n.shards = placement.NewSource(n.membership.state().Map)
	n.shards.Subscribe(n.limiters.mapChanged)
	n.shards.Subscribe(n.newShards.mapChanged)
	n.tenantModes = newTenantModes()
	n.shards.Subscribe(n.updateTenants)
	n.shards.Subscribe(n.tenantModes.mapChanged)
	n.Answer(restoredTopic, n.answerRestored)
	n.Answer(tenantsTopic, n.answerTenants)
	n.Answer(compareTopic, func(q []byte) []byte { return n.comparer.answerDemand(q, true) })
	n.Answer(replicasTopic, func(q []byte) []byte { return n.comparer.answerDemand(q, false) })
	n.monitor.open()
	listener := n.cfg.Listener
	if n.cfg.hooks.listen != nil {
		listener = n.cfg.hooks.listen(n.cfg.Listen)
	}
	_, err := transport.Listen(transport.Options{
		Cluster:  n.dir.Desc.Cluster,
		Origin:   n.dir.Desc.Origin(),
		Founding: func() string { return n.membership.state().Founding.Encode() },
		Self:     n.self,
		Zone:     n.cfg.Zone,
		Listen:   n.cfg.Listen,
		Listener: listener,
		Dial:     n.cfg.hooks.dial,
		Plain:    n.cfg.Cluster.Plain, ReusePort: n.cfg.ReusePort, Source: n.cfg.Source,
		Limits: transport.Limits{
			InboundMax:    inboundMax(n.cfg.FilesMax, len(n.nodes())),
			QueueBytesMax: backlogBytes(n.cfg.MemoryBytes),
		},
		Formats: peerFormats,
		Handler: handler{n},
		Timing:  transport.TimingFor(n.cfg.Timers),
		Started: func(t *transport.Transport) { n.transport = t },
		Answers: transport.Answers{
			Join: n.join, Report: n.report, Heard: n.membership.hear, Authorize: n.authorizePeer,
			Takeover: n.answerTakeover,
		},
		TLS:    n.cfg.Cluster.TLS,
		Logger: n.log,
	})
	if err != nil {
		return err
	}
	if err := n.membership.step(); err != nil {
		return n.membership.markIfForked(err)
	}
	if joined := n.membership.joined; joined != nil {
		n.former.isNew = joined.New
		n.mapKeeper.noteAnnounced() // it has told its address, and must not undo a move
	}
	if n.dir.AwaitsMajority() {
		n.failAgainForHistory()
	} else {
		n.run()
	}
	return nil
}

// run starts the goroutines of an open node.
func (n *Node) run() {
	n.roomWaits.pause.Store(new(func() bool { return sleep(n.stopping, spacePause) }))
	if n.cfg.CompareAtStart && n.membership.restarted && len(n.nodes()) > 1 {
		n.comparer.unchecked.Store(true)
		n.running.Go(n.compareAtStart)
	}
	n.running.Go(n.membership.run)
	n.running.Go(n.runThreads)
	n.running.Go(func() { n.space.run(n.ticker) })
	n.running.Go(n.comparer.run)
	n.running.Go(n.sizeCaches)
	n.running.Go(n.clearMendedAlarms)
	n.running.Go(n.mapKeeper.run)
	n.running.Go(func() { n.mapKeeper.sizes.run(n.resources) })
	n.running.Go(func() {
		n.mapKeeper.confirmMap()
		n.awaitFormerShards()
	})
	n.running.Go(n.statusRounds.answer)
	n.running.Go(n.answerTopics)
	n.running.Go(n.monitor.run)
	n.running.Go(n.monitor.compareFirst)
	n.running.Go(func() { n.proveDisk(&n.disks.log, datadir.LogDir) })
	n.running.Go(func() { n.proveDisk(&n.disks.engine, datadir.EngineDir, datadir.IngestDir, "") })
	n.running.Go(n.announceActivity)
	n.running.Go(n.tickLedger)
	n.running.Go(n.forgetEndedLeases)
	n.running.Go(n.repairLeases)
	n.running.Go(n.finishTakeover)
	n.running.Go(n.finishRejoin)
	n.running.Go(n.forgetOldCopy)
	n.running.Go(func() { n.backups.Run(n.stopping) })
}
