package sim

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/testing/mutant"
)

// Hunt is the configuration in which a seed looks for a mutant: the seed's random one,
// with faults that expose the mutant's bug.
func Hunt(m mutant.Mutant, seed uint64) Config {
	cfg := Random(seed)
	cfg.Mutant = m
	cfg.Shape = Shape{Nodes: 3, Workers: 1, Shards: 2, Replicas: 3}
	cfg.Load = Load{Clients: 8, Length: 8 * time.Second, Think: 40 * time.Millisecond, Keys: 4}
	cfg.Faults, cfg.Net.Replay = huntFaults(m), 0
	cfg.ReadMode, cfg.Drift = replica.ReadLease, driftMax*0.99
	cfg.Sizes = ampleSizes()
	switch m {
	case mutant.ForgetVote:
		cfg.Shape.Shards, cfg.Load.Clients = 5, 2
		cfg.Net.DelayMean, cfg.Net.Ordered = 30*time.Millisecond, false
	case mutant.RenewAfterTransfer, mutant.PromiseNothing:
		cfg.Shape = Shape{Nodes: 5, Workers: 1, Shards: 5, Replicas: 3}
		cfg.Load.Keys, cfg.Load.Think = 10, 10*time.Millisecond
	case mutant.ServeBeforeTerm, mutant.KeepOverlay:
		cfg.Load.Think = 5 * time.Millisecond
	case mutant.AnswerBeforeRecord, mutant.NumberBeforePrepare, mutant.PrepareBeforeApply,
		mutant.ReadPastLock, mutant.ClosePastLock:
		cfg.Shape.Shards, cfg.Load.Think, cfg.Load.Keys = 3, 10*time.Millisecond, 6
		cfg.Load.Bankers, cfg.Load.Listers, cfg.Load.Counters = 3, 2, 1
	case mutant.NoTombstone: // each shard has a node, so a cut link keeps a prepare from one only
		cfg.Shape = Shape{Nodes: 5, Workers: 1, Shards: 5, Replicas: 1}
		cfg.Load.Think, cfg.Load.Keys = 10*time.Millisecond, 20
		cfg.Load.Bankers, cfg.Load.Listers, cfg.Load.Counters = 3, 2, 1
	case mutant.ReadHalfCleared, mutant.CloseHalfCleared, mutant.WriteHalfCleared:
		cfg.Shape.Shards, cfg.Load.Think, cfg.Load.Keys = 1, 5*time.Millisecond, 12
		cfg.Load.Clearers, cfg.Load.Watchers = 1, 2
	case mutant.ExpireEarly, mutant.RenewUnlogged:
		cfg.Load.Clients, cfg.Load.LeaseHolders, cfg.Load.Length = 1, 8, 12*time.Second
		cfg.Load.Think = 150 * time.Millisecond
	case mutant.EndUnclosed:
		cfg.Load.Clients, cfg.Load.LeaseHolders, cfg.Load.Think = 2, 8, 15*time.Millisecond
	case mutant.CompareOvertaken:
		overtakenWrites(&cfg)
	case mutant.ForgetAlarms:
		cfg.Load.Clients, cfg.Load.Alarmers = 1, 3
	case mutant.DeliverHalf, mutant.ResumeLate:
		cfg.Load.Watchers, cfg.Load.Think = 4, 10*time.Millisecond
	case mutant.KeepCounts, mutant.KeepLists:
		cfg.Shape.Shards, cfg.Sizes.Tail = 1, 2
		cfg.Load.Think, cfg.Load.Keys = 10*time.Millisecond, 8
	case mutant.SweepUnclosed: // compactions overtake locks, and reads in many parts
		cfg.Load.Compactors, cfg.Load.Think, cfg.Load.Keys = 6, 10*time.Millisecond, 24
		cfg.Sizes.Part, cfg.Faults.Lag = 3, 0.02
	case mutant.SweepReadable, mutant.ForgetFloor:
		cfg.Load.Compactors, cfg.Load.Think = 2, 20*time.Millisecond
	case mutant.TellInFlight, mutant.TellApplied:
		cfg.Shape.Shards, cfg.Load.Think = 1, 5*time.Millisecond
		cfg.Load.Clients, cfg.Load.Keys = 24, 8
	case mutant.ReadWithoutWait, mutant.ReadStaleLast, mutant.CacheRevisions,
		mutant.CloseInFlight, mutant.ReadBeforeReserved:
		cfg.Load.Think = 10 * time.Millisecond
	}
	return cfg
}

// huntFaults are faults for a mutant.
func huntFaults(m mutant.Mutant) Faults {
	const often, seldom = 700 * time.Millisecond, 2 * time.Second
	switch m {
	case mutant.AnswerBeforeCommit:
		return Faults{Partition: often, Crash: seldom}
	case mutant.ForgetVote:
		return Faults{Crash: often, Down: 10 * time.Millisecond, Odds: Odds{VoterCrash: 0.7}}
	case mutant.AnswerBeforeRecord:
		return Faults{
			Strikes: Strikes{AtStep: often / 4, At: StepFault{stepNumbered, true, crashHalfway}},
		}
	case mutant.NoTombstone:
		return Faults{
			Strikes: Strikes{AtStep: often / 4, At: StepFault{stepPrepare, false, sever}},
		}
	case mutant.ExpireEarly, mutant.ForgetFloor:
		return Faults{Crash: seldom, Handover: seldom}
	case mutant.RenewUnlogged:
		return Faults{Crash: often, Stall: often / 2}
	case mutant.AckBeforeSync:
		return Faults{PowerLoss: often, Stall: often, Crash: often}
	case mutant.TellApplied:
		return Faults{Stall: often}
	case mutant.SkipLeaseCheck, mutant.TellInFlight:
		return Faults{Partition: often, Pause: often}
	case mutant.PromiseNothing:
		return Faults{Strikes: Strikes{Forget: often}}
	case mutant.RenewAfterTransfer:
		return Faults{Handover: often / 2, Partition: 10 * seldom}
	case mutant.ReuseRevision:
		return Faults{Crash: often}
	case mutant.ForgetAlarms:
		return Faults{Crash: often, Handover: seldom}
	case mutant.ApplyTwice, mutant.LoseApplied, mutant.TruncateTooFar:
		return Faults{Crash: often, PowerLoss: seldom}
	case mutant.ServeBeforeTerm:
		return Faults{Crash: often, Stall: often / 2, Handover: often}
	case mutant.KeepOverlay:
		return Faults{Handover: often / 2, Partition: often}
	case mutant.RetryUncertain:
		return Faults{Crash: often, Partition: often, Pause: seldom}
	case mutant.RejoinAsVoter:
		return Faults{Wipe: often, Crash: often, Partition: seldom}
	case mutant.KeepCounts, mutant.KeepLists:
		return Faults{Partition: often}
	case mutant.SnapshotLate:
		return Faults{Wipe: seldom, Partition: often, Crash: seldom}
	}
	return Faults{Stall: seldom}
}
