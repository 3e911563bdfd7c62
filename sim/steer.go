package sim

import (
	"math/rand/v2"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
)

// Steered is the configuration of a seed that leans towards a rare state: the random
// one, with more of the load and faults that lead there. It depends on its arguments
// alone, so that seed and state replay a run.
func Steered(seed uint64, towards Rare) Config {
	cfg := Random(seed)
	lean := leans[towards]
	if lean == nil {
		return cfg
	}
	if cfg.Shape.Nodes == 1 {
		cfg.Shape.Nodes, cfg.Shape.Replicas = 3, 3
	}
	lean(&cfg, rand.New(rand.NewPCG(seed, 0x1ea)))
	if cfg.ReadMode == replica.ReadLease {
		cfg.Faults.Freeze = 0 // Random may have chosen it for another mode
	}
	return cfg
}

// often is a short mean time between two faults.
func often(rng *rand.Rand) time.Duration {
	return 300*time.Millisecond + time.Duration(rng.Int64N(int64(700*time.Millisecond)))
}

// leans has, for each state, the changes of a configuration that lead there.
var leans = [rares]func(cfg *Config, rng *rand.Rand){
	SnapshotDuringElection:   slowSnapshots,
	SnapshotOfDeposed:        slowSnapshots,
	SnapshotOfLaggard:        laggards,
	SnapshotOverMemory:       laggards,
	CompactionDuringSnapshot: compactedSnapshots,
	SweepDuringSnapshot:      compactedSnapshots,
	LocksDuringSnapshot:      lockedSnapshots,
	CrashDuringInstall:       slowSnapshots,
	ConflictingTail:          rivals,
	ConflictingTerms:         rivals,
	ChangeOverwritten:        changesAmidRivals,
	TwoLeaders: func(cfg *Config, rng *rand.Rand) {
		cfg.Faults.Partition, cfg.Faults.Pause = often(rng), often(rng)
	},
	DeposedInFlight: rivals,
	PromiseAsked: func(cfg *Config, rng *rand.Rand) {
		manyShards(cfg)
		cfg.Faults = Faults{Strikes: Strikes{Forget: often(rng)}}
	},
	TransferDuringPrepare: transfersAmidTxns,
	TransferLost: func(cfg *Config, rng *rand.Rand) {
		manyShards(cfg)
		cfg.Faults = Faults{Handover: often(rng) / 2, Partition: 20 * time.Second}
	},
	OrphanedByTwo:         orphans,
	DecisionUntold:        orphans,
	BatchUntold:           orphanedBatches,
	SystemShardAsked:      lostSequencers,
	LocksSkipped:          lostSequencers,
	UntoldForLong:         unresolvedOutcomes,
	CommitAskedLate:       frozenCoordinators,
	SettledAborted:        orphans,
	SettledCommitted:      orphans,
	LatePrepare:           latePrepares,
	LearnerDuringPrepare:  wipedAmidTxns,
	WipedDuringElection:   wipedAmidTxns,
	OracleLostInBatch:     busyOracle,
	NumbersOfDeposed:      busyOracle,
	ReadBetweenLeaders:    elections,
	ReadOvertaken:         compactors,
	WatchOvertaken:        compactors,
	WatchBetweenLeaders:   watchers,
	ExpiryDuringKeepAlive: leaseHolders,
	ExpiryDuringPut:       leaseHolders,
	EndAcrossReign:        leaseHolders,
	AlarmAcrossReign: func(cfg *Config, rng *rand.Rand) {
		elections(cfg, rng)
		cfg.Load.Alarmers = 4
	},
	TornBoundary: tears,
	TornHeader:   tears,
	TornBody:     tears,
	TwoAtOneSync: tears,
	ReplayOfLost: tears,
	SegmentMoved: func(cfg *Config, _ *rand.Rand) {
		cfg.Sizes.Segment, cfg.Load.Think = segmentSmallest, 10*time.Millisecond
	},
	ClearAcrossReign: func(cfg *Config, rng *rand.Rand) {
		clearers(cfg)
		elections(cfg, rng)
		cfg.Faults.Handover, cfg.Faults.Move = often(rng), often(rng)
	},
	ClearOfRestarted: func(cfg *Config, rng *rand.Rand) {
		clearers(cfg)
		cfg.Faults.Crash, cfg.Faults.PowerLoss = often(rng), 2*time.Second
	},
	ClearDuringSnapshot: func(cfg *Config, rng *rand.Rand) {
		laggards(cfg, rng)
		clearers(cfg)
		cfg.Faults.Wipe, cfg.Faults.StreamSlow = 800*time.Millisecond, 0.5
	},
	CompactionDuringClear: func(cfg *Config, rng *rand.Rand) {
		compactors(cfg, rng)
		clearers(cfg)
	},
	WriteOvertaken: func(cfg *Config, _ *rand.Rand) { overtakenWrites(cfg) },
	PutDuringClear: func(cfg *Config, _ *rand.Rand) { clearers(cfg) },
	RestartedWithPuts: func(cfg *Config, rng *rand.Rand) {
		clearers(cfg)
		// Ranges take long to delete, and a node that stops gracefully keeps the keys
		// put there meanwhile.
		cfg.Load.Keys, cfg.Load.Think = 60*cfg.Shape.Shards, 5*time.Millisecond
		cfg.Faults.Handover = often(rng) / 2
	},
	ReturnToRemoved: absences,
	ReturnToNewDisk: func(cfg *Config, rng *rand.Rand) {
		absences(cfg, rng)
		cfg.Faults.Wipe, cfg.Faults.Crash = 30*time.Second, 0
	},
	PauseWithReads: func(cfg *Config, rng *rand.Rand) {
		cfg.Faults.Pause = often(rng)
		cfg.Load.Think = 10 * time.Millisecond
	},
}

// elections makes leaders crash and be partitioned.
func elections(cfg *Config, rng *rand.Rand) {
	cfg.Faults.Crash, cfg.Faults.Partition = often(rng), often(rng)
}

// manyShards reads and writes many shards fast, with the largest allowed clock drift.
func manyShards(cfg *Config) {
	cfg.Shape = Shape{Nodes: 5, Workers: 1, Shards: 5, Replicas: 3}
	cfg.Load.Keys, cfg.Load.Think = 10, 10*time.Millisecond
	cfg.ReadMode, cfg.Drift = replica.ReadLease, driftMax*0.99
}

// slowSnapshots makes nodes catch up by snapshots while others crash.
func slowSnapshots(cfg *Config, rng *rand.Rand) {
	elections(cfg, rng)
	cfg.Faults.Wipe, cfg.Faults.StreamFailure = 800*time.Millisecond, 0.1
	cfg.Faults.StreamSlow, cfg.Faults.WriteCrash = 0.8, 0.01
}

// laggards keeps nodes down for so long that the log is truncated beyond them.
func laggards(cfg *Config, rng *rand.Rand) {
	cfg.Faults.Partition, cfg.Faults.Crash = often(rng), often(rng)
	cfg.Faults.Down = 2 * time.Second
	cfg.Load.Think = 10 * time.Millisecond
}

func compactedSnapshots(cfg *Config, rng *rand.Rand) {
	laggards(cfg, rng)
	compactors(cfg, rng)
	cfg.Faults.Wipe, cfg.Faults.StreamSlow = 800*time.Millisecond, 0.8
}

// absences pauses leaders for long, with few other faults: those would keep the shard from
// replacing its members in time.
func absences(cfg *Config, rng *rand.Rand) {
	cfg.Shape.Nodes, cfg.Shape.Replicas = 5, 3
	cfg.Load.Length, cfg.Sizes.Tail = 14*time.Second, 3
	changes := MapChanges{Split: cfg.Faults.Split, Merge: cfg.Faults.Merge, Absence: often(rng) / 2}
	cfg.Faults = Faults{MapChanges: changes, Crash: 3 * cfg.Faults.Crash, Move: cfg.Faults.Move}
}

// rivals makes partitioned leaders go on for a while, one after the other.
func rivals(cfg *Config, rng *rand.Rand) {
	cfg.Faults.Partition, cfg.Faults.Stall = often(rng), often(rng)
	cfg.Faults.Crash, cfg.Faults.Move = often(rng), often(rng)
	cfg.Faults.FreshCut, cfg.Faults.Down = 0.5, 50*time.Millisecond
	cfg.Load.Think = 10 * time.Millisecond
	if rng.IntN(2) == 0 {
		cfg.Shape.Nodes, cfg.Shape.Replicas = 5, 5
	}
}

func changesAmidRivals(cfg *Config, rng *rand.Rand) {
	rivals(cfg, rng)
	cfg.Faults.Wipe = 800 * time.Millisecond
}

// crossing makes all clients write over several shards.
func crossing(cfg *Config) {
	cfg.Shape.Shards = max(3, cfg.Shape.Shards)
	cfg.Load.Bankers, cfg.Load.Listers = 4, 3
	cfg.Load.Clients = max(cfg.Load.Clients, cfg.Load.tasks()+2)
	cfg.Load.Think = 15 * time.Millisecond
}

func transfersAmidTxns(cfg *Config, rng *rand.Rand) {
	crossing(cfg)
	cfg.Faults.Handover, cfg.Faults.Move = often(rng), often(rng)
}

func orphans(cfg *Config, rng *rand.Rand) {
	crossing(cfg)
	cfg.Shape.Nodes = 5
	cfg.Faults.AtStep, cfg.Faults.Crash = often(rng)/2, often(rng)
	cfg.Faults.Lag = 0.1
}

func orphanedBatches(cfg *Config, rng *rand.Rand) {
	cfg.Shape.Shards, cfg.Load.Think = max(2, cfg.Shape.Shards), 10*time.Millisecond
	cfg.Faults, cfg.Load.Rest = Faults{Down: 50 * time.Millisecond}, 0
	cfg.Load.addContenders(8)
	cfg.Faults.AtStep, cfg.Faults.At = often(rng), StepFault{stepResolve, false, crashNow}
}

// lostSequencers has faults amid batches whose transactions have no shard in common.
func lostSequencers(cfg *Config, rng *rand.Rand) {
	cfg.Shape.Shards, cfg.Load.Rest = max(4, cfg.Shape.Shards), 0
	cfg.Load.Keys, cfg.Load.Think = max(cfg.Load.Keys, 4*cfg.Shape.Shards), 20*time.Millisecond
	cfg.Load.addContenders(10)
	cfg.Faults.AtStep = 2 * often(rng)
}

// clearers adds clients that fill and delete whole shards.
func clearers(cfg *Config) {
	cfg.Load.Clearers, cfg.Load.Keys = 2, 8*cfg.Shape.Shards
	cfg.Load.Clients = max(cfg.Load.Clients, cfg.Load.tasks()+cfg.Load.Clearers+2)
	cfg.Load.Think = 20 * time.Millisecond
}

// unresolvedOutcomes keeps the leaders of shards from telling one another the outcome of
// transactions, for longer than outcomes are kept.
func unresolvedOutcomes(cfg *Config, rng *rand.Rand) {
	crossing(cfg)
	cfg.Sizes.Keep = 600*time.Millisecond + often(rng)/2
	cfg.Faults = Faults{Crash: 4 * often(rng)}
	cfg.Faults.AtStep, cfg.Faults.At = often(rng)/4, StepFault{stepResolve, false, sever}
}

// frozenCoordinators stops the clocks of coordinators for longer than outcomes are kept.
func frozenCoordinators(cfg *Config, rng *rand.Rand) {
	crossing(cfg)
	cfg.Load.LeaseHolders, cfg.ReadMode = 0, replica.ReadQuorum
	cfg.Sizes.Keep = 600*time.Millisecond + often(rng)/2
	cfg.Faults = Faults{Freeze: 10 * time.Second}
}

// latePrepares delays one prepare of a transaction until the transaction has ended.
func latePrepares(cfg *Config, rng *rand.Rand) {
	crossing(cfg)
	cfg.Faults.AtStep, cfg.Faults.At = often(rng)/4, StepFault{stepPrepare, false, sever}
	cfg.Faults.Lag = 0.1
}

// lockedSnapshots makes followers return and catch up while transactions wait for nodes
// that are down.
func lockedSnapshots(cfg *Config, rng *rand.Rand) {
	laggards(cfg, rng)
	crossing(cfg)
	cfg.Faults.Wipe, cfg.Faults.StreamSlow = 800*time.Millisecond, 0.5
	cfg.Faults.AtStep, cfg.Faults.Lag = often(rng)/2, 0.2
}

func wipedAmidTxns(cfg *Config, rng *rand.Rand) {
	crossing(cfg)
	cfg.Faults.Wipe, cfg.Faults.Crash = 800*time.Millisecond, often(rng)
}

func busyOracle(cfg *Config, rng *rand.Rand) {
	elections(cfg, rng)
	cfg.Faults.Move, cfg.Faults.Stall = often(rng), often(rng)
	cfg.Shape.Shards, cfg.Sizes.Window = max(3, cfg.Shape.Shards), 4
	cfg.Load.Clients, cfg.Load.Think = 16, 5*time.Millisecond
	cfg.Net.Slow, cfg.Faults.Lag = 0.1, 0.1
}

func compactors(cfg *Config, rng *rand.Rand) {
	cfg.Load.Compactors, cfg.Load.Watchers = 2+rng.IntN(2), 4
	cfg.Load.Think = 15 * time.Millisecond
}

func watchers(cfg *Config, rng *rand.Rand) {
	elections(cfg, rng)
	cfg.Load.Watchers, cfg.Load.Think = 5, 10*time.Millisecond
}

func leaseHolders(cfg *Config, rng *rand.Rand) {
	elections(cfg, rng)
	cfg.Load.LeaseHolders, cfg.Load.Think = 4+rng.IntN(4), 30*time.Millisecond
	cfg.Load.Clients, cfg.Load.Length = 2, 12*time.Second
	cfg.Load.Bankers, cfg.Load.Listers, cfg.Load.Counters = 0, 0, 0
}

func tears(cfg *Config, rng *rand.Rand) {
	cfg.Faults.Crash, cfg.Faults.PowerLoss = often(rng), 2*time.Second
	cfg.Faults.WriteCrash, cfg.Faults.Tear = 0.01, 0.8
	cfg.ReadMode = []replica.ReadMode{replica.ReadLease, replica.ReadQuorum}[rng.IntN(2)]
	cfg.Drift = min(cfg.Drift, driftMax*0.99)
}
