package feature

import "github.com/miruvor/miruvor/internal/core/wire"

// The levels of the releases. 0.1.0 tells none, so it looks like a node whose level is unknown.
const (
	Level020 wire.Level = 19
	Level030 wire.Level = 21
	Level040 wire.Level = 22
	Level050 wire.Level = 23

	// Current is the level of this source.
	Current = Level050
)

// releases is sorted by level.
var releases = []struct {
	level wire.Level
	name  string
}{{Level020, "0.2.0"}, {Level030, "0.3.0"}, {Level040, "0.4.0"}, {Level050, "0.5.0"}}

// The features. Their values are neither stored nor sent.
const (
	LargeDeletes Feature = iota
	Records
	MapChanges
	Splits
	PutsDuringDeletes
	Merges
	InheritedLeases
	CrowdedIdling
	Batches
	PeerStatus
	LeasePages
	LeaseRepair

	Following
	LongValues
	Tenants
	SystemPrimary
	Shares
	VersionLists
	RevisionBumps
	Topics

	NegativeLeases
	KeysChangedTwice
	TokenNonces
	Findings
	Setbacks
	LargeTxnDeletes
	LongKeys
	TenantRoles
	LostTenants
	Catalog
	StagedCopies
	Events
	Comparisons
	PreparedValues

	SignOuts
	Histories

	count
)

// row describes a feature.
type row struct {
	// name is a noun for messages and the manual.
	name string
	// level is the lowest that has the feature. It gives the first release.
	level wire.Level
	needs Scope
	// refusal says what a caller has to wait for. It is empty if the cluster does without the
	// feature, and refuses nothing.
	refusal string
	// barsDowngrade is true if earlier releases can't run the cluster after the first use. Only a
	// format makes them refuse, so each new such feature needs one.
	barsDowngrade bool
	// format, unless 0, is that of data directories from then on. Earlier releases refuse it.
	format int
}

var table = [count]row{
	LargeDeletes: {
		name: "deletes of over 2,000 keys in parts", level: 11, needs: Replicas,
		barsDowngrade: true,
	},
	Records: {
		name: "users and the times of revisions", level: 12, needs: Running,
		refusal: "the first user can be added", barsDowngrade: true,
	},
	MapChanges: {
		name: "changes of nodes and shards", level: 13, needs: Running,
		refusal: "nodes can join and leave", barsDowngrade: true, format: 3,
	},
	Splits: {
		name: "splits", level: 15, needs: Running,
		refusal: "shards can be split", barsDowngrade: true,
	},
	PutsDuringDeletes: {
		name: "puts into a range that is being deleted", level: 16, needs: Replicas,
		barsDowngrade: true,
	},
	Merges: {
		name: "merges", level: 17, needs: Members,
		refusal: "shards can be merged", barsDowngrade: true,
	},
	InheritedLeases: {name: "leases that list future shards", level: 17, needs: Running},
	CrowdedIdling:   {name: "idle shards with a silent follower", level: 17, needs: Replicas},
	Batches: {
		name: "batches of transactions over several shards", level: Level020, needs: Members,
		barsDowngrade: true,
	},
	PeerStatus:  {name: "the status for other nodes", level: Level020, needs: Server},
	LeasePages:  {name: "long lists of a lease's keys", level: Level020, needs: Server},
	LeaseRepair: {name: "the repair of leases after a recovery", level: Level020, needs: Server},

	Following: {
		name: "following and fencing", level: 20, needs: Running,
		refusal: "a cluster can follow or be fenced", barsDowngrade: true,
	},
	LongValues: {
		name: "writes of over 8 MiB", level: 20, needs: Members,
		refusal: "more can be written", barsDowngrade: true,
	},
	Tenants: {
		name: "tenants", level: Level030, needs: Members,
		refusal: "the first tenant can be added", barsDowngrade: true, format: 4,
	},
	SystemPrimary: {name: "batches without a common shard", level: Level030, needs: Members},
	Shares: {
		name: "shares", level: Level030, needs: Members,
		refusal: "shares can be set",
	},
	VersionLists:  {name: "du, history and undo", level: Level030, needs: Server},
	RevisionBumps: {name: "raising the revision", level: Level030, needs: Server},
	Topics:        {name: "top and the slow log", level: Level030, needs: Server},

	NegativeLeases: {
		name: "negative lease IDs", level: Level040, needs: Members,
		refusal: "a lease can have a negative ID", barsDowngrade: true, format: 5,
	},
	KeysChangedTwice: {
		name: "a put beside a delete of its key", level: Level040, needs: Members,
		refusal: "a transaction can put and delete the same key", barsDowngrade: true, format: 5,
	},
	Events:      {name: "events", level: Level040, needs: Server},
	TokenNonces: {name: "a distinct token for each sign-in", level: Level040, needs: Members},
	Findings:    {name: "findings of a node's health", level: Level040, needs: Server},
	Setbacks:    {name: "times after the clocks were set back", level: Level040, needs: Members},
	Comparisons: {
		name: "the comparison of replicas", level: Level040, needs: Replicas,
		refusal: "replicas can be compared",
	},
	LargeTxnDeletes: {
		name: "transactions that delete over 8 MiB of keys", level: Level040, needs: Members,
		barsDowngrade: true, format: 5,
	},
	PreparedValues: {
		name:  "long values stored with their locks",
		level: Level040, needs: Members, barsDowngrade: true, format: 5,
	},
	LongKeys: {
		name: "keys of over 64 KiB", level: Level040, needs: Members,
		refusal: "a key can have over 64 KiB", barsDowngrade: true, format: 5,
	},
	TenantRoles: {
		name: "roles in a tenant without a prefix", level: Level040, needs: Members,
		refusal: "a tenant's user can have a role", barsDowngrade: true, format: 5,
	},
	Catalog: {
		name: "the catalog of tenants", level: Level040, needs: Members,
		refusal: "a tenant can be changed, restored or deleted", barsDowngrade: true, format: 5,
	},
	StagedCopies: {
		name: "staged copies of a source", level: Level040, needs: Members,
		refusal: "a follower can start over", barsDowngrade: true, format: 5,
	},
	LostTenants: {
		name: "lost tenants", level: Level040, needs: Members, barsDowngrade: true, format: 5,
	},

	SignOuts: {
		name: "signing out", level: Level050, needs: Members, refusal: "a token can be signed out",
	},
	Histories: {
		name: "a restore that raises the revisions, or names its parent", level: Level050,
		needs: Members, barsDowngrade: true, format: 6,
	},
}
