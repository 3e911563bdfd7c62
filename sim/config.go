package sim

import (
	"math/rand/v2"
	"time"

	"github.com/miruvor/miruvor/internal/core/oracle"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
)

// Config configures one run. Equal configurations make equal runs.
type Config struct {
	Seed    uint64
	Shape   Shape
	Sizes   Sizes
	Load    Load
	Net     Net
	Faults  Faults
	Tenants Tenants
	Distance
	// Drift is how far a clock's rate may be from 1. Clocks with the rates 1-Drift and
	// 1+Drift must keep the lease's bound, unless ReadMode trusts no clock.
	Drift    float64
	ReadMode replica.ReadMode
	Mutant   mutant.Mutant
	// Memory makes nodes keep nothing on disk (--durability=memory): a restarted node
	// has a new directory. A majority of each shard's voters always keeps running then,
	// as this mode requires.
	Memory bool
	// Recover ends the load with the loss of some nodes for good, and a recovery (recover.go).
	Recover bool
	// Revert ends the load with a revert of all machines to snapshots (revert.go).
	Revert bool
	// Upgrade lets the previous release found the cluster (upgrade.go).
	Upgrade bool
	Edits
	// Trace is how many lines of the trace are kept, 0 for none; Brief leaves out
	// routine events.
	Trace int
	Brief bool
}

// Edits vary a run, to reduce a failure.
type Edits struct {
	// Salt changes the random numbers of a run, but not its configuration.
	Salt uint64
	// Without are faults to leave out, each by the number of its kind and how many of
	// that kind came before it (see scheduleFaults).
	Without []int
}

// Shape has the numbers of nodes, workers a node, shards, and replicas a shard.
type Shape struct {
	Nodes, Workers, Shards, Replicas int
}

// Sizes are bounds that are made small, so that a short run reaches them.
type Sizes struct {
	// Segment is the size of a file of the log, in bytes.
	Segment int64
	// Window bounds how far the oracle's mark runs ahead, 0 for a real node's bound.
	Window kv.Revision
	// Round is how many writes make the next ones wait, 0 for a real node's number.
	Round int
	// Part is how many keys of a range are read at a time.
	Part int
	// Value is the longest value that a replica caches, in bytes, 0 for a real node's
	// bound.
	Value int
	// Tail is how many log entries are kept for lagging followers; one further behind
	// needs a snapshot.
	Tail uint64
	// Split is the size at which a shard is split, in bytes; 0 is never. With it, Busy is
	// the load at which it is split, and by which shards move.
	Split, Busy int64
	// Keep is how long the outcomes of transactions over several shards are kept at
	// least, 0 for a real node's time. If it is set, clients time out sooner.
	Keep time.Duration
	// Idle is how long a shard must be without work to be idle, 0 for a real node's time.
	Idle time.Duration
	// Bundle is how many idle shards it takes for a bundle, and Ticked how many replicas a
	// worker ticks before they take turns; 0 for a real node's numbers.
	Bundle, Ticked int
}

// segmentSmallest is the smallest segment size that a log accepts.
const segmentSmallest = 4 << 10

// oracleWindow begins small, and stays so.
func (s Sizes) oracleWindow() oracle.Window {
	return oracle.Window{First: min(s.Window, 4), Max: s.Window}
}

// Load is what clients do.
type Load struct {
	// Clients work for Length; each has one operation under way.
	Clients int
	Length  time.Duration
	// Watchers are clients that watch, and write nothing.
	Watchers int
	// Think is the mean pause between two operations.
	Think time.Duration
	// Rest is how long all clients rest, and then work, in turns, so that shards become
	// idle; 0 is never.
	Rest time.Duration
	// Keys is how many keys there are, spread over all shards.
	Keys int
	// LongValue is the length of the longest values, in bytes; with 0 all are short.
	LongValue int
	// Compactors compact, LeaseHolders hold leases, Alarmers raise and clear alarms.
	Compactors, LeaseHolders, Alarmers int
	// Of the clients, Bankers transfer money, Listers append to lists, Counters
	// count, and Clearers fill ranges and delete them.
	Bankers, Listers, Counters, Clearers int
	Crossers
	// Plain allows only puts, gets, deletes and compare-and-sets of one key, and only
	// compares of versions and values.
	Plain bool
}

// Crossers are clients that keep writing over the first and the last shard.
type Crossers struct {
	// Contenders form batches. They also write over other shards.
	Contenders int
	// Overtakers also write and compare a key beside the locked ones.
	Overtakers int
}

// Net is how messages travel.
type Net struct {
	// DelayMin and DelayMean hold for most messages; with probability Slow one takes up
	// to DelayMax.
	DelayMin, DelayMean, DelayMax time.Duration
	Slow, Drop, Duplicate         float64
	// Replay is the probability that a message arrives again, seconds later.
	Replay float64
	// Ordered keeps the messages of a link in their order.
	Ordered bool
}

// Faults are the mean times between two faults of a kind; 0 is never.
type Faults struct {
	// Crash stops a node at any effect, PowerLoss all of them at once.
	Crash, PowerLoss time.Duration
	// Wipe deletes a node's directory, Handover stops a node gracefully, Move makes it
	// transfer its leaderships and go on.
	Wipe, Handover, Move time.Duration
	// Pause stops a node's threads, but not its clock.
	Pause time.Duration
	// Freeze stops both. Only ReadQuorum stays correct then.
	Freeze time.Duration
	// Partition cuts links, in one or both directions.
	Partition time.Duration
	// Stall makes a disk slow.
	Stall time.Duration
	// Hold delays a node's writes, as if its engine or its log were behind; at times it
	// refuses entries from leaders too.
	Hold time.Duration
	// Fill leaves a disk only its reserve, or less.
	Fill time.Duration
	// Down is the mean time that a crashed node stays away, if not 300 ms.
	Down time.Duration
	MapChanges
	Strikes
	Odds
}

// MapChanges are the mean times between two changes of the shard map.
type MapChanges struct {
	// Remap changes the map back and forth, so that some nodes have an old one.
	Remap time.Duration
	// Place moves replicas between nodes, Split splits shards.
	Place, Split time.Duration
	// Join has the operator change the members. Lose stops a node until others have
	// its replicas, or nearly.
	Join, Lose time.Duration
	// Merge merges neighbouring shards.
	Merge time.Duration
	// Absence pauses a leader while its shard replaces members. It needs a spare node.
	Absence time.Duration
}

// Strikes are the mean times between two faults of a kind that wait for a certain
// moment.
type Strikes struct {
	// Forget crashes a voter just when that could end a lease early.
	Forget time.Duration
	// Depose isolates a leader until another leads.
	Depose time.Duration
	// AtStep strikes a node at a step of a transaction over several shards: the step
	// At, or any.
	AtStep time.Duration
	At     StepFault
}

// Odds are the probabilities that an ordinary event goes wrong.
type Odds struct {
	// Lag delays a message of a transaction over several shards, or repeats it later.
	Lag float64
	// SlowOracle delays an answer of the oracle a little. Only steering sets it.
	SlowOracle float64
	// StreamFailure breaks a snapshot off half way, StreamSlow makes it take seconds,
	// and VoterCrash crashes a voter just after it has sent its vote.
	StreamFailure, StreamSlow, VoterCrash float64
	// WriteCrash crashes a node between an append and its sync, or between a snapshot
	// and its record; at times all nodes with it.
	WriteCrash float64
	// FreshCut drops all messages from a new leader for a while.
	FreshCut float64
	// PutBack restores a wiped directory later.
	PutBack float64
	// Tear makes a crash tear an unsynced write at any byte.
	Tear float64
}

// Calm reports whether a run has no faults. Splits count as one: here they follow each
// other so fast that they can delay a transaction for too long.
func (c *Config) Calm() bool {
	return c.Faults.none() && c.Sizes.Split == 0 && c.Distance == Distance{} &&
		c.Net.Drop == 0 && c.Net.Duplicate == 0 && c.Net.Replay == 0 && c.Net.Ordered
}

// none reports whether there are no faults. Tear needs a crash, and PutBack a wipe.
func (f Faults) none() bool {
	f.Tear, f.PutBack = 0, 0
	return f == Faults{}
}

// driftMax keeps the lease's bound: (1+d)/(1-d) < Lease/(Lease-Drift) = 10/9.
const driftMax = 0.05

// Random is the configuration of a seed: each kind of fault in some runs, and some runs
// without any.
func Random(seed uint64) Config {
	rng := rand.New(rand.NewPCG(seed, 0xc0f))
	cfg := Config{
		Seed:   seed,
		Shape:  randomShape(rng),
		Sizes:  randomSizes(rng),
		Load:   Load{Clients: 4 + rng.IntN(6), Length: 8 * time.Second, Keys: 4 + rng.IntN(16)},
		Net:    randomNet(rng),
		Faults: randomFaults(rng),
		Drift:  driftMax * 0.99 * rng.Float64(),
	}
	cfg.Load.Think = time.Duration(20+rng.IntN(120)) * time.Millisecond
	if rng.IntN(4) == 0 {
		cfg.Load.Think = time.Duration(5+rng.IntN(15)) * time.Millisecond
	}
	randomTasks(rng, &cfg.Load)
	if cfg.Faults.none() && rng.IntN(2) == 0 {
		cfg.Net.Drop, cfg.Net.Duplicate, cfg.Net.Replay, cfg.Net.Ordered = 0, 0, 0, true
	}
	if rng.IntN(2) == 0 {
		cfg.Load.Compactors = 1 + rng.IntN(2)
	}
	if rng.IntN(2) == 0 {
		cfg.Load.LeaseHolders = 1 + rng.IntN(3)
	}
	if rng.IntN(4) == 0 {
		cfg.ReadMode = replica.ReadQuorum
		cfg.Drift = 0.5 * rng.Float64()
	}
	if seed%13 >= 7 { // so that most seeds have the default of a server
		cfg.ReadMode = replica.ReadQuorum
	}
	cfg.Faults.PutBack = 0.4
	if seed%13 == 12 {
		cfg.Faults.Fill = cfg.Faults.Partition
	}
	cfg.Load.Watchers = max(0, rng.IntN(5)-1)
	cfg.Load.Alarmers = max(0, rng.IntN(4)-1)
	if rng.IntN(3) == 0 {
		cfg.Drift = 0 // so that the ends of leases are known to the millisecond
	}
	cfg.Sizes.Idle = []time.Duration{0, 60 * time.Millisecond, 200 * time.Millisecond}[seed%3]
	cfg.Sizes.Bundle = []int{1, 1, 1, 2, 0}[seed%5]
	cfg.Sizes.Ticked = []int{0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 3}[seed%11]
	cfg.Load.Rest = []time.Duration{0, 0, 500 * time.Millisecond, time.Second}[seed%4]
	cfg.Sizes.Round = []int{0, 0, 0, 0, 1, 1, 8}[seed%7]
	cfg.Sizes.Value = []int{0, 8, 16}[rng.IntN(3)]
	cfg.Sizes.Tail = []uint64{20, 3, 3}[rng.IntN(3)]
	if cfg.ReadMode == replica.ReadQuorum && !cfg.Faults.none() {
		cfg.Faults.Freeze = 2 * time.Second
	}
	randomMapChanges(rng, &cfg)
	if cfg.Shape.Shards > 1 && rng.IntN(5) == 0 {
		cfg.Load.addContenders(6)
	}
	if cfg.Shape.Nodes > cfg.Shape.Replicas {
		cfg.Faults.Absence = cfg.Faults.Place
	}
	if cfg.Calm() {
		// A slow message holds up all behind it. With more of them a link stands still most of the
		// time, which is a fault: checkPrompt's bound does not hold for those that wait for locks.
		cfg.Net.Slow /= 5
	}
	return cfg
}

// randomMapChanges lets nodes and shards change in some runs.
func randomMapChanges(rng *rand.Rand, cfg *Config) {
	if !cfg.Faults.none() && rng.IntN(3) == 0 {
		cfg.Faults.Remap = 300*time.Millisecond + time.Duration(rng.Int64N(int64(2*time.Second)))
	} else if !cfg.Faults.none() && rng.IntN(3) == 0 {
		cfg.Faults.Place = 300*time.Millisecond + time.Duration(rng.Int64N(int64(3*time.Second)))
	} else if !cfg.Faults.none() && rng.IntN(2) == 0 {
		cfg.Faults.Join = 300*time.Millisecond + time.Duration(rng.Int64N(int64(2*time.Second)))
		cfg.Faults.Lose = time.Second + time.Duration(rng.Int64N(int64(4*time.Second)))
	}
	if !cfg.Faults.none() && cfg.Faults.Remap == 0 && rng.IntN(3) == 0 {
		cfg.Faults.Split = 500*time.Millisecond + time.Duration(rng.Int64N(int64(4*time.Second)))
	}
	if cfg.Faults.Remap == 0 && rng.IntN(2) == 0 {
		cfg.Sizes.Split, cfg.Sizes.Busy = 300<<rng.IntN(5), int64(cfg.Seed%5/3)
	}
	if !cfg.Faults.none() && cfg.Faults.Remap == 0 && rng.IntN(3) == 0 {
		cfg.Faults.Merge = 500*time.Millisecond + time.Duration(rng.Int64N(int64(3*time.Second)))
	}
}

func (l *Load) addContenders(clients int) {
	l.Contenders += clients
	l.Clients += clients
}

// randomTasks adds clients with special tasks in every other run.
func randomTasks(rng *rand.Rand, l *Load) {
	if rng.IntN(2) == 0 {
		return
	}
	l.Bankers, l.Listers, l.Counters = rng.IntN(4), rng.IntN(4), rng.IntN(3)
	l.Clients = max(2, l.Clients-l.tasks()) + l.tasks()
}

func randomShape(rng *rand.Rand) Shape {
	s := Shape{Nodes: 3, Workers: 1 + rng.IntN(2), Shards: 1 + rng.IntN(4), Replicas: 3}
	switch rng.IntN(10) {
	case 0:
		s.Nodes, s.Replicas = 1, 1
	case 1:
		s.Nodes = 5
	case 2:
		s.Nodes, s.Replicas = 5, 5
	}
	return s
}

// ampleSizes are sizes that a run seldom reaches.
func ampleSizes() Sizes { return Sizes{Segment: 64 << 10, Part: 10_000, Tail: 20} }

func randomSizes(rng *rand.Rand) Sizes {
	return Sizes{
		Segment: []int64{64 << 10, 16 << 10, segmentSmallest}[rng.IntN(3)],
		Window:  []kv.Revision{0, 0, 4, 64}[rng.IntN(4)],
		Part:    []int{10_000, 3}[rng.IntN(2)],
	}
}

func randomNet(rng *rand.Rand) Net {
	n := Net{
		Ordered:  rng.IntN(2) == 0,
		DelayMin: 100 * time.Microsecond, DelayMean: time.Millisecond,
		DelayMax: 100 * time.Millisecond,
	}
	if rng.IntN(2) == 0 {
		n.Slow = 0.05 * rng.Float64()
	}
	if rng.IntN(2) == 0 {
		n.Drop = 0.05 * rng.Float64()
	}
	if rng.IntN(2) == 0 {
		n.Duplicate = 0.05 * rng.Float64()
		n.Replay = max(0, 20*n.Duplicate-0.5) // in half of these runs
	}
	return n
}

// meanTime is the mean time between two faults: random in one of oneIn runs, and 0 for
// never in the others.
func meanTime(rng *rand.Rand, oneIn int, low, high time.Duration) time.Duration {
	if rng.IntN(oneIn) > 0 {
		return 0
	}
	return low + time.Duration(rng.Int64N(int64(high-low)))
}

// randomFaults draws how often each fault occurs. Random draws more after it, so a draw
// added here changes the configuration of every seed.
func randomFaults(rng *rand.Rand) Faults {
	var f Faults
	if rng.IntN(8) == 0 {
		return f
	}
	draw := func(oneIn int, low, high time.Duration) time.Duration {
		return meanTime(rng, oneIn, low, high)
	}
	f.Crash = draw(2, time.Second, 4*time.Second)
	f.PowerLoss = draw(4, 2*time.Second, 6*time.Second)
	f.Wipe = draw(4, 2*time.Second, 8*time.Second)
	f.Handover = draw(4, time.Second, 5*time.Second)
	f.Pause = draw(3, time.Second, 4*time.Second)
	f.Partition = draw(2, time.Second, 4*time.Second)
	f.Stall = draw(3, time.Second, 4*time.Second)
	f.Forget = draw(4, time.Second, 4*time.Second)
	f.AtStep = draw(2, 300*time.Millisecond, 3*time.Second)
	f.Lag = []float64{0, 0, 0.02, 0.2}[rng.IntN(4)]
	f.StreamFailure = []float64{0, 0.3}[rng.IntN(2)]
	f.VoterCrash = []float64{0, 0, 0.1}[rng.IntN(3)]
	f.Move = draw(3, time.Second, 4*time.Second)
	f.Tear = []float64{0, 0.5}[rng.IntN(2)]
	f.StreamSlow = []float64{0, 0, 0.5}[rng.IntN(3)]
	f.WriteCrash = []float64{0, 0, 0.002, 0.01}[rng.IntN(4)]
	f.FreshCut = []float64{0, 0, 0, 0.3}[rng.IntN(4)]
	f.Hold = draw(4, time.Second, 4*time.Second)
	f.Depose = draw(2, 700*time.Millisecond, 3*time.Second)
	return f
}
