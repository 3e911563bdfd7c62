package node

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/compare"
	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/aside"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/scrub"
	"github.com/miruvor/miruvor/internal/pace"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// roundPauseUsual is the pause between two rounds, unless Config.CompareInterval is set.
const roundPauseUsual = 15 * time.Second

func (c *Config) roundPause() time.Duration { return cmp.Or(c.CompareInterval, roundPauseUsual) }

// comparer does the reading and writing for worker.Comparisons, and scrubs the node's files.
type comparer struct {
	*resources
	raiseAlarm  func(context.Context, kv.Alarm) (changed bool, err error)
	storedBytes func() int64
	// The other files have their own rounds, since those of a large engine take long.
	engineFiles, otherFiles scrub.Scrubber
	hashedBytes             atomic.Int64
	// unchecked is true until the comparison of Config.CompareAtStart has ended.
	unchecked atomic.Bool
	// saving has a token while a replica is set aside.
	saving chan struct{}

	mu sync.Mutex
	// These pace the hashes that are not urgent, for all leaders together.
	budget, routineBudget pace.Budget
	facts                 health.DataFacts
	kept                  kv.SetAside
	// unsaved has why replicas are not set aside. saved has those that are, until their rebuild.
	unsaved map[kv.ShardID]error
	saved   map[kv.ShardID]kv.ReplicaID
	// demanded has each thread's last answer to an operator's demand.
	demanded map[*thread][]worker.DemandedRound
}

func newComparer(n *Node) *comparer {
	return &comparer{
		resources: n.resources, raiseAlarm: n.RaiseAlarm, saving: make(chan struct{}, 1),
		unsaved: map[kv.ShardID]error{}, saved: map[kv.ShardID]kv.ReplicaID{},
		demanded:    map[*thread][]worker.DemandedRound{},
		storedBytes: func() int64 { return n.space.storage().InUseBytes },
	}
}

// carryOut starts the jobs of a pass.
func (c *comparer) carryOut(t *thread, eff *worker.Effects) {
	for _, job := range eff.Hashes {
		c.threads.background.Go(func() { c.hash(t, &job) })
	}
	for _, job := range eff.Asides {
		c.threads.background.Go(func() { c.setAside(t, &job) })
	}
}

func (c *comparer) hash(t *thread, job *replica.HashJob) {
	defer func() { _ = job.View.Close() }()
	digest, pause := c.digest(job)
	t.inbox.put(input{run: func(now wire.Instant, w *worker.Worker) {
		w.Comparisons().Hashed(now, job, digest, pause)
	}})
}

// digest returns nil if the part can't be read.
func (c *comparer) digest(job *replica.HashJob) (_ *compare.Digest, pause time.Duration) {
	if c.engineFiles.Damage() != nil {
		return nil, 0 // the engine would fail there, though no client needs the data
	}
	began := time.Now()
	digest, size, err := job.Digest(job.View)
	if err != nil {
		c.log.Warn("replica not compared", "shard", job.Shard, "error", err)
		return nil, 0
	}
	c.hashedBytes.Add(int64(size))
	pause, budget := c.pause(size, time.Since(began), job.Haste == replica.Urgent), &c.budget
	switch {
	case job.Haste == replica.Urgent:
		return &digest, pause
	case job.Haste == replica.Routine && c.cfg.CompareInterval == 0:
		pause, budget = max(pause, pace.RoutineCost(size, c.routineRate())), &c.routineBudget
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Duration(c.cfg.hooks.clock())
	budget.Spend(now, pause)
	return &digest, budget.Wait(now)
}

func (c *comparer) routineRate() int64 {
	return pace.RoutineRate(c.storedBytes(), c.writeRate.Load())
}

// pause returns how long to wait after reading data to verify it.
func (c *comparer) pause(bytes int, took time.Duration, urgent bool) time.Duration {
	if urgent {
		return min(pace.Normal.Cost(took, c.threads.pressure())-took, time.Second)
	}
	return pace.VerifyCost(bytes, c.threads.pressure())
}

func (c *comparer) setAside(t *thread, job *replica.AsideJob) {
	c.saving <- struct{}{}
	path, err := "", c.engine.Flush()
	if err == nil {
		path, err = aside.Save(c.stopping, c.dir, job)
	}
	<-c.saving
	if err = errors.Join(err, job.View.Close()); err == nil {
		c.log.Warn("a replica that differs from the majority is set aside", event.Repair,
			"shard", job.Shard, "file", path)
	}
	c.mu.Lock()
	if c.unsaved[job.Shard] = err; err == nil {
		c.saved[job.Shard] = job.Replica
	}
	c.mu.Unlock()
	t.inbox.put(input{run: func(now wire.Instant, w *worker.Worker) {
		w.Comparisons().SetAside(now, job, err == nil)
	}})
}

// run scrubs, and follows the state of the workers, until the node stops.
func (c *comparer) run() {
	c.scrub(&c.engineFiles, c.engine.(engine.FileLister).Files)
	c.scrub(&c.otherFiles, c.listOtherFiles)
	for sched.AwaitBeat(c.stopping, time.Second) {
		facts, kept := c.survey(), aside.Status(c.dir)
		c.mu.Lock()
		for _, shard := range facts.Quarantined {
			if err := c.unsaved[shard]; err != nil {
				facts.Unsaved = brief(err)
			}
		}
		c.facts, c.kept = facts, kept
		c.mu.Unlock()
		for _, d := range facts.Disputes {
			c.raise(d.Nodes)
		}
	}
}

func (c *comparer) scrub(s *scrub.Scrubber, list func() ([]engine.File, error)) {
	s.FS, s.Files, s.Interval, s.Pause = c.dir.FS, list, c.cfg.roundPause(), c.pause
	if c.cfg.CompareInterval == 0 {
		s.Rate = c.routineRate
	}
	c.running.Go(func() { s.Run(c.stopping) })
}

// listOtherFiles returns what a start needs besides the engine's data.
func (c *comparer) listOtherFiles() ([]engine.File, error) {
	if c.cfg.Durability == DurabilityMemory {
		return nil, nil
	}
	manifest := engine.File{
		Path: datadir.EngineDir, Changes: true, Check: c.engine.(engine.FileLister).CheckManifest,
	}
	description := engine.File{Path: datadir.DescriptionFile, Changes: true, Check: func() error {
		_, err := datadir.ReadDescription(c.dir.FS, c.dir.Path)
		return err
	}}
	return append(c.raftlog.Files(), manifest, description), nil
}

func (c *comparer) scrubbedBytes() int64 { return c.engineFiles.Bytes() + c.otherFiles.Bytes() }

func (c *comparer) survey() (facts health.DataFacts) {
	for _, t := range c.threads.get() {
		t.call(c.stopping, func(_ wire.Instant, w *worker.Worker) {
			w.Comparisons().State().AddTo(&facts)
			c.noteRebuilt(w)
		})
	}
	return facts
}

func (c *comparer) noteRebuilt(w *worker.Worker) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for shard, old := range c.saved {
		if r := w.Replica(shard); r != nil && r.ID() > old && !r.Members().Joining() {
			c.log.Info("a replica that differed is rebuilt", event.Repair, "shard", shard)
			delete(c.saved, shard)
		}
	}
}

// raise raises the alarms of nodes whose replicas differ without a majority.
func (c *comparer) raise(nodes []kv.NodeID) {
	ctx, cancel := context.WithTimeout(c.stopping, c.cfg.Timers.Duration(alarmTimeout))
	defer cancel()
	for _, node := range nodes {
		if a := (kv.Alarm{Node: node, Kind: kv.AlarmCorrupt}); !slices.Contains(c.alarms(), a) {
			_, _ = c.raiseAlarm(ctx, a) // it is tried again
		}
	}
}

// dataFacts does not block.
func (c *comparer) dataFacts() health.DataFacts {
	c.mu.Lock()
	f := c.facts
	c.mu.Unlock()
	f.Quarantined = f.Quarantined[:min(len(f.Quarantined), health.DataShardsMax)]
	f.Disputes = f.Disputes[:min(len(f.Disputes), health.DataShardsMax)]
	f.Lagging = f.Lagging[:min(len(f.Lagging), health.DataShardsMax)]
	f.Overdue = f.Overdue[:min(len(f.Overdue), health.DataShardsMax)]
	if err := cmp.Or(c.engineFiles.Damage(), c.otherFiles.Damage()); err != nil {
		f.Damage = brief(err)
	}
	return f
}

// brief returns the end of an error's text, which has the file's name and the cause.
func brief(err error) string {
	text := err.Error()
	return text[max(0, len(text)-health.DataTextBytesMax):]
}

func (c *comparer) setAsideStatus() kv.SetAside {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.kept
}

func (s sink) comparisons(c *comparer) {
	s.put(comparedBytes, float64(c.hashedBytes.Load()))
	s.put(scrubbedBytes, float64(c.scrubbedBytes()))
	kept := c.setAsideStatus()
	if kept.Directory != "" {
		kept.Replicas++
	}
	s.put(replicasSetAside, float64(kept.Replicas))
}
