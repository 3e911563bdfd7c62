package sim

// Rare is a state that few runs reach, and in which other systems had bugs. A campaign
// counts how often each was reached, steers runs towards the missing ones, and names
// those never reached: they are untested.
type Rare uint8

// The states; rareTexts describes them.
const (
	// NoRare stands for none.
	NoRare Rare = iota
	SnapshotDuringElection
	SnapshotOfDeposed
	SnapshotOfLaggard
	SnapshotOverMemory
	CompactionDuringSnapshot
	SweepDuringSnapshot
	LocksDuringSnapshot
	CrashDuringInstall
	ConflictingTail
	ConflictingTerms
	ChangeOverwritten
	TwoLeaders
	DeposedInFlight
	PromiseAsked
	TransferDuringPrepare
	TransferLost
	OrphanedByTwo
	DecisionUntold
	UntoldForLong
	SettledAborted
	SettledCommitted
	LatePrepare
	LearnerDuringPrepare
	WipedDuringElection
	OracleLostInBatch
	NumbersOfDeposed
	ReadBetweenLeaders
	ReadOvertaken
	WatchOvertaken
	WatchBetweenLeaders
	ExpiryDuringKeepAlive
	ExpiryDuringPut
	EndAcrossReign
	AlarmAcrossReign
	TornBoundary
	TornHeader
	TornBody
	TwoAtOneSync
	ReplayOfLost
	PauseWithReads
	SegmentMoved
	ClearAcrossReign
	ClearOfRestarted
	ClearDuringSnapshot
	CompactionDuringClear
	PutDuringClear
	RestartedWithPuts
	IdleDuringElection
	BatchUntold
	SystemShardAsked
	LocksSkipped
	ReturnToRemoved
	ReturnToNewDisk
	CommitAskedLate
	WriteOvertaken
	rares
)

// rareTexts are the names of the states, for flags and tables, with a description.
var rareTexts = [rares]struct{ name, what string }{
	SnapshotDuringElection: {
		"snapshot-during-election",
		"another leads a shard whose snapshot is under way",
	},
	SnapshotOfDeposed: {
		"snapshot-of-deposed",
		"a snapshot is restored whose sender leads no more",
	},
	SnapshotOfLaggard: {
		"snapshot-of-laggard",
		"a replica that lost nothing gets a snapshot",
	},
	SnapshotOverMemory: {
		"snapshot-over-memory",
		"a snapshot is restored by a replica that remembers versions",
	},
	CompactionDuringSnapshot: {
		"compaction-during-snapshot",
		"the floor rises below a snapshot under way",
	},
	SweepDuringSnapshot: {
		"sweep-during-snapshot",
		"a sender sweeps what it is sending",
	},
	LocksDuringSnapshot: {
		"locks-during-snapshot",
		"a snapshot holds keys that a transaction has locked",
	},
	CrashDuringInstall: {
		"crash-during-install",
		"a crash between a snapshot and its record",
	},
	ConflictingTail: {
		"conflicting-tail",
		"another leader's entries replace some of a log",
	},
	ConflictingTerms: {
		"conflicting-terms",
		"the replaced entries are of several terms",
	},
	ChangeOverwritten: {
		"change-overwritten",
		"among the replaced entries is a change of members",
	},
	TwoLeaders: {
		"two-leaders",
		"two replicas of a shard serve as leader",
	},
	DeposedInFlight: {
		"deposed-in-flight",
		"a leader is deposed with writes in flight",
	},
	PromiseAsked: {
		"promise-asked",
		"a voter that just restarted is asked for its vote while another leads",
	},
	TransferDuringPrepare: {
		"transfer-during-prepare",
		"leadership is handed over while keys are locked",
	},
	TransferLost: {
		"transfer-lost",
		"the word that hands leadership over is lost",
	},
	OrphanedByTwo: {
		"orphaned-by-two",
		"coordinator and primary die before the decision",
	},
	DecisionUntold: {
		"decision-untold",
		"the primary dies, and nobody else knows its decision",
	},
	UntoldForLong: {
		"untold-for-long",
		"a shard hears of a decision later than decisions are kept",
	},
	SettledAborted: {
		"settled-aborted",
		"who meets a lock learns that it was given up",
	},
	SettledCommitted: {
		"settled-committed",
		"who meets a lock learns that it was committed",
	},
	LatePrepare: {
		"late-prepare",
		"a prepare arrives after its transaction was given up",
	},
	LearnerDuringPrepare: {
		"learner-during-prepare",
		"a prepare in a shard that has a learner",
	},
	WipedDuringElection: {
		"wiped-during-election",
		"another leads while a wiped node learns",
	},
	OracleLostInBatch: {
		"oracle-lost-in-batch",
		"the oracle moves while revisions are asked of it",
	},
	NumbersOfDeposed: {
		"numbers-of-deposed",
		"revisions arrive from an oracle that was replaced",
	},
	ReadBetweenLeaders: {
		"read-between-leaders",
		"a follower is read while its shard has no leader",
	},
	ReadOvertaken: {
		"read-overtaken",
		"a compaction overtakes a read",
	},
	WatchOvertaken: {
		"watch-overtaken",
		"a watch resumes behind the compaction floor",
	},
	WatchBetweenLeaders: {
		"watch-between-leaders",
		"events are told while a shard has no leader",
	},
	ExpiryDuringKeepAlive: {
		"expiry-during-keep-alive",
		"a lease's end begins while it is kept alive",
	},
	ExpiryDuringPut: {
		"expiry-during-put",
		"a lease's end begins while a key is attached to it",
	},
	EndAcrossReign: {
		"end-across-reign",
		"another counts the leases amid the end of one",
	},
	AlarmAcrossReign: {
		"alarm-across-reign",
		"an alarm changes while the system shard has no leader",
	},
	TornBoundary: {
		"torn-at-boundary",
		"a write to the log is torn between two batches",
	},
	TornHeader: {
		"torn-in-header",
		"a write is torn inside a batch's header",
	},
	TornBody: {
		"torn-in-body",
		"a write is torn inside a batch's body",
	},
	TwoAtOneSync: {
		"two-at-one-sync",
		"two nodes die with appends that are not synced",
	},
	ReplayOfLost: {
		"replay-of-lost",
		"the engine lost what was applied, and the log has it",
	},
	PauseWithReads: {
		"pause-with-reads",
		"a leader stops between its clock and its answers",
	},
	SegmentMoved: {
		"segment-moved",
		"the log moves what is of use out of an old segment",
	},
	ClearAcrossReign: {
		"clear-across-reign",
		"another leads a shard while a range of it is deleted in parts",
	},
	ClearOfRestarted: {
		"clear-of-restarted",
		"a replica starts that has half of a range deleted",
	},
	ClearDuringSnapshot: {
		"clear-during-snapshot",
		"a snapshot holds a range that is half deleted",
	},
	CompactionDuringClear: {
		"compaction-during-clear",
		"the floor rises while a range is deleted in parts",
	},
	PutDuringClear: {
		"put-during-clear",
		"a key is put into a range that is deleted in parts",
	},
	RestartedWithPuts: {
		"restarted-with-puts",
		"a replica starts that has half of a range deleted, and keys that were put there since",
	},
	IdleDuringElection: {
		"idle-during-election",
		"a leader begins while another replica takes the shard for idle",
	},
	SystemShardAsked: {
		"system-shard-asked",
		"a shard asks the system shard for the outcome of a batch whose sequencer is silent",
	},
	LocksSkipped: {
		"locks-skipped",
		"a batch goes on without keys that have been locked for long",
	},
	BatchUntold: {
		"batch-untold",
		"the primary dies, and nobody else knows that a batch of transactions is committed",
	},
	ReturnToRemoved: {
		"return-to-removed",
		"a paused leader goes on, and reaches only members that were removed meanwhile",
	},
	ReturnToNewDisk: {
		"return-to-new-disk",
		"a paused leader is removed, and one of its former followers loses its directory",
	},
	CommitAskedLate: {
		"commit-asked-late",
		"a frozen coordinator asks for a commit whose outcome is forgotten",
	},
	WriteOvertaken: {
		"write-overtaken",
		"a write is applied after a transaction over shards with a higher revision",
	},
}

func (r Rare) String() string {
	if r == NoRare {
		return "none"
	}
	return rareTexts[r].name
}

// allRares returns all states.
func allRares() []Rare {
	list := make([]Rare, 0, rares)
	for r := NoRare + 1; r < rares; r++ {
		list = append(list, r)
	}
	return list
}

// Fault is a kind of fault.
type Fault uint8

// The kinds of faults. A lost, late or repeated message counts too.
const (
	FaultCrash Fault = iota
	FaultPowerLoss
	FaultWipe
	FaultPutBack
	FaultHandover
	FaultMove
	FaultPause
	FaultPartition
	FaultStall
	FaultHold
	FaultForgottenPromise
	FaultDeposal
	FaultAtStep
	FaultVoterCrash
	FaultTear
	FaultWriteCrash
	FaultFreshCut
	FaultFreeze
	FaultRemap
	FaultPlace
	FaultSplit
	FaultGrowth
	FaultMerge
	FaultMergeCalledOff
	FaultJoin
	FaultLose
	FaultAbsence
	FaultNewTenant
	FaultRemovedTenant
	FaultAtBirth
	FaultUpgrade
	FaultStream
	FaultDrop
	FaultLoss
	FaultRepeat
	FaultLag
	faultKinds
)

var faultNames = [faultKinds]string{
	"crash", "power loss", "wipe", "directory put back", "handover", "move", "pause",
	"partition", "stall",
	"held writes", "forgotten promise", "deposal", "fault at a step", "voter crash", "torn write",
	"crash amid a write", "cut at first", "stopped clock", "old shard map", "moved replica",
	"split shard", "grown shard", "merged shard", "merge called off",
	"joining or leaving", "lost node", "long absence",
	"new tenant", "removed tenant", "fault at a birth", "upgrade",
	"broken snapshot",
	"dropped message",
	"lost message", "repeated message", "late message",
}

func (f Fault) String() string { return faultNames[f] }

// Coverage counts a run's rare states and faults.
type Coverage struct {
	Rares  [rares]int
	Faults [faultKinds]int
}

// add adds the counts of another run.
func (c *Coverage) add(o *Coverage) {
	for i, n := range o.Rares {
		c.Rares[i] += n
	}
	for i, n := range o.Faults {
		c.Faults[i] += n
	}
}

// reached counts a rare state.
func (c *Coverage) reached(r Rare) { c.Rares[r]++ }

// struck counts a fault.
func (c *Coverage) struck(f Fault) { c.Faults[f]++ }
