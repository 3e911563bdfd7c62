package sim

import "slices"

// hunt says how to find a deliberate bug. The zero value stands for ordinary seeds.
type hunt struct {
	// set and steer are the campaign's flags.
	set, steer string
	// dir and test name a test that must fail, for a bug that seeds can't find.
	dir, test string
	// hasProfile stands for the configuration that Hunt gives a named bug.
	hasProfile bool
}

const (
	withSplits = "split=1s,remap=0s"
	withMerges = "split=500ms,merge=700ms,remap=0s"
	onlySplits = "split=500ms,remap=0s,depose=0s,partition=0s,crash=0s,power=0s,pause=0s"

	scenesDir  = "internal/testing/scenarios"
	replicaDir = "internal/core/replica"
)

// hunts has the bugs that need more than those of their file.
var hunts = map[string]hunt{
	"deleted-copy-comes-back":    {steer: "return-to-removed"},
	"new-disk-counts-for-quorum": {steer: "return-to-new-disk"},
	"forgotten-is-aborted":       {steer: "commit-asked-late"},
	"untold-forgotten":           {steer: "untold-for-long"},
	"compare-overtaken":          {steer: "write-overtaken"},

	"promise-nothing":      {hasProfile: true},
	"renew-after-transfer": {hasProfile: true},
	"renew-unlogged":       {hasProfile: true},
	"tell-applied":         {hasProfile: true},

	"key-list-of-one-part":  {set: "shards=1,part=3,leaseholders=6"},
	"write-within-key-list": {set: "shards=1,part=3,leaseholders=6"},
	"batch-regroups-while-committing": {
		set: "shards=2,nodes=5,workers=2,clients=20,contenders=10,rest=0s,think=30ms",
	},
	"events-of-given-up-keys": {set: onlySplits + ",watchers=3"},
	"reads-of-given-up-keys":  {set: onlySplits + ",workers=2"},
	"split-block-uncounted":   {set: withMerges},
	"merge-keeps-changes":     {set: withMerges + ",workers=2"},
	"watch-without-sources-history": {
		set: "split=500ms,merge=500ms,remap=0s,part=3,watchers=3",
	},

	"serve-while-frozen":          {dir: scenesDir, test: "TestSplitFreezesShard"},
	"child-without-floor":         {dir: scenesDir, test: "TestNewShardBeginsWithTheFloor"},
	"merge-repeats-moved-events":  {dir: scenesDir, test: "TestWatchAfterRestartAmidMerge"},
	"tenant-alarm-unconfirmed":    {dir: scenesDir, test: "TestDeposedTenantLeaderRefusesNothing"},
	"tenant-asks-default-oracle":  {dir: scenesDir, test: "TestEmptyClearHasTenantsRevision"},
	"two-first-leaders":           {dir: scenesDir, test: "TestNewShardHasOneFirstLeader"},
	"forget-source-early":         {dir: scenesDir, test: "TestSecondMergeAwaitsItsOwnReports"},
	"end-unlogged":                {dir: scenesDir, test: "TestRevocationIsLoggedFirst"},
	"members-change-amid-merge":   {dir: replicaDir, test: "TestChangeBehindMerge"},
	"closed-unconfirmed":          {dir: replicaDir, test: "TestHeartbeatsCloseWithoutLease"},
	"idle-closes-too-much":        {dir: replicaDir, test: "TestLaggingFollowerIsNotIdle"},
	"operator-ignores-open-merge": {dir: "internal/core/placement", test: "TestMayGo"},
	"sweep-under-readers":         {dir: replicaDir, test: "TestLongReadsAndFloors"},
	"merge-without-leases":        {dir: replicaDir, test: "TestMergeKeepsTheLaterLeaseState"},
	"merge-revives-lease":         {dir: replicaDir, test: "TestMergeKeepsTheLaterLeaseState"},
	"merge-hides-outcomes":        {dir: replicaDir, test: "TestMergeKeepsOutcomes"},
	"follower-told-by-old-leader": {
		dir: scenesDir, test: "TestFollowerOfDeposedLeaderReadsNothingOld",
	},
}

func (m *mutation) hunt() hunt {
	h, isOwn := hunts[m.name]
	switch {
	case isOwn:
	case slices.Contains(splitMutations, *m):
		h.set = withSplits
	case slices.Contains(mergeMutations, *m):
		h.set = withMerges
	case slices.Contains(tenantMutations, *m):
		h.set = "tenants=2,remap=0s"
	case slices.Contains(recoverMutations, *m):
		h.set = "recover=true"
	}
	return h
}
