package node

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/core/compare"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/pace"
)

// threads are the node's worker threads. The list is empty until the role is decided.
type threads struct {
	mu      sync.Mutex
	list    []*thread
	ended   bool
	running sync.WaitGroup
	// background counts the goroutines that the threads start. Wait for it only after end.
	background sync.WaitGroup
}

func (s *threads) get() []*thread {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.list
}

func (s *threads) start(list []*thread) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return
	}
	s.list = list
	for _, t := range list {
		s.running.Go(t.run)
	}
}

func (s *threads) end() {
	s.mu.Lock()
	s.ended = true
	for _, t := range s.list {
		t.inbox.close()
	}
	s.mu.Unlock()
	s.running.Wait()
}

// observeAllocated passes the highest revision that the oracle has allocated to the
// other threads.
func (s *threads) observeAllocated(from *thread, last kv.Revision) {
	for _, t := range s.get() {
		if t != from {
			t.inbox.put(input{run: func(now wire.Instant, w *worker.Worker) {
				w.Revisions().ObserveAllocated(now, last)
			}})
		}
	}
}

// prefer starts to transfer all leaderships to a node, the system shard's first.
func (s *threads) prefer(ctx context.Context, to kv.NodeID, timeout time.Duration) error {
	for i, t := range s.get() {
		err := kv.ErrStopped
		t.call(ctx, func(now wire.Instant, w *worker.Worker) {
			err = w.Replicas().TransferLeadership(to, now+wire.Instant(timeout))
		})
		if i == 0 && err != nil || errors.Is(err, kv.ErrStopped) {
			return err
		}
	}
	return nil
}

// runThreads starts the threads once the node's role is decided, and ticks them.
func (n *Node) runThreads() {
	defer n.recoverPanic()
	if err := n.convertDirectory(); err != nil {
		if n.stopping.Err() == nil {
			n.fail(err)
		}
		return
	}
	n.beginWidening()
	for ticks := 1; ticks > 0; ticks = n.ticker.await(n.stopping) {
		if n.threads.get() == nil && n.membership.role() != wire.RoleUndecided {
			if err := n.startThreads(); err != nil {
				n.fail(err)
				return
			}
			n.membership.spreadPeers()
		}
		for _, t := range n.threads.get() {
			t.inbox.put(input{ticks: ticks})
		}
		if h := n.hub.Load(); h != nil {
			h.tick()
		}
	}
}

// startThreads opens the workers and starts their goroutines.
func (n *Node) startThreads() error {
	if err := n.noteEmptied(); err != nil {
		return err
	}
	identity := n.membership.identity()
	count := cmp.Or(n.cfg.Workers, workerCount())
	list, claims := make([]*thread, count), &worker.Claims{}
	witness := worker.NewWitness(n.raftlog, n.self.ID, count, rand.Uint32())
	for i := range list {
		t, cfg := newThread(n, i), n.workerConfig(i, count, identity)
		cfg.Engine = timedEngine{cfg.Engine, t.prefetcher}
		cfg.Clock, cfg.Claims, cfg.Witness = &t.stopwatch, claims, witness
		w, err := worker.Open(cfg, n.cfg.hooks.clock())
		if err != nil {
			return err
		}
		w.Replicas().SetFounders(n.cfg.Cluster.layout().Nodes, identity.FoundingLevel())
		w.Replicas().Campaign()
		t.worker, list[i] = w, t
		t.publishDoubt(n.cfg.hooks.clock())
		t.clock.set(n.cfg.hooks.clock())
	}
	n.log.Info(event.Started, "role", roleName(identity.Role), "workers", count,
		"timers", n.cfg.Timers.String(),
		"engine", string(n.dir.Desc.EngineName()), "cache_bytes", n.cfg.blockCacheBytes(),
		"cluster", identity.Cluster.String(), "incarnation", identity.Incarnation.String(),
		event.Node)
	n.threads.start(list)
	for _, t := range list {
		n.shards.Subscribe(t.mapChanged)
	}
	n.startHub()
	return nil
}

// workerConfig returns the configuration of a worker, one of count.
func (n *Node) workerConfig(index, count int, id member.Identity) worker.Config {
	timing := replica.DefaultTiming()
	timing.Timers, timing.RequestTimeout = n.cfg.Timers, n.cfg.RequestTimeout
	timing.KeepOutcomes = max(timing.KeepOutcomes, 10*timing.RequestTimeout)
	timing.ElectionTicks = cmp.Or(n.cfg.hooks.electionTicks, timing.ElectionTicks)
	bounds := n.cfg.hooks.bounds
	bounds.LogKeepBytes = min(bounds.LogKeepBytes, n.dir.PartBytes())
	bounds.Cache.BytesMax, bounds.Cache.RangeBytesMax = recentBytesLeast, recentBytesLeast
	comparing := replica.Comparing{Interval: n.cfg.roundPause(), PartBytes: compare.PartBytes}
	if n.cfg.CompareInterval == 0 {
		comparing.RoutinePauseMax = pace.RoutineCost(compare.PartBytes, pace.RoutineRate(0, 0))
	}
	return worker.Config{
		Slot: worker.Slot{Index: index, Count: count}, Node: n.self.ID,
		Incarnation: id.ReplicaIncarnation(), Engine: n.engine, Commit: n.measured.commit,
		Log: n.raftlog, Map: n.shards.Map(),
		Timing: timing, Bounds: bounds, ReadMode: n.cfg.ReadMode,
		AutoCompaction: n.cfg.AutoCompaction, ReadPast: n.readPast, Comparing: comparing,
		Restarted: n.membership.restarted, Logger: n.log, UsersUnknownAt: n.users.unknownAt,
	}
}

func roleName(r wire.Role) string {
	return [...]string{"undecided", "first member", "later member"}[r]
}

// truncateLogs is called after a flush of the engine. It truncates the logs.
func (r *resources) truncateLogs() {
	for _, t := range r.threads.get() {
		t.inbox.put(input{run: func(_ wire.Instant, w *worker.Worker) {
			if err := w.Replicas().TruncateLogs(); err != nil {
				r.fail(err)
			}
		}})
	}
}
