package verdict

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
)

// kinds has the kinds of findings that take the statuses of all nodes.
var kinds = []kv.FindingKind{health.NodeCutOff}

// Kinds returns the kinds of findings that only a verdict has. health.Kinds has the others, which
// each node finds by itself. docs/reference/health.md describes them all.
func Kinds() []kv.FindingKind { return slices.Clone(kinds) }

// declare adds a kind to Kinds. Tests then demand that its remedy is tried, and documented.
func declare(kind kv.FindingKind) kv.FindingKind {
	kinds = append(kinds, kind)
	return kind
}

// The findings of shards.
var (
	ShardDown     = declare("shard_down")
	ShardStalled  = declare("shard_stalled")
	ShardAtRisk   = declare("shard_at_risk")
	CopiesMissing = declare("copies_missing")
	MergeOpen     = declare("merge_open")
	ZoneAtRisk    = declare("zone_at_risk")
	ZonesUneven   = declare("zones_uneven")
	TwoNodes      = declare("two_nodes")
)

// The findings of members.
var (
	NodeNotStarted  = declare("node_not_started")
	NodeJoining     = declare("node_joining")
	NodeWaiting     = declare("node_waiting")
	NodeBehind      = declare("node_behind")
	NodeLearner     = declare("node_learner")
	NodeDraining    = declare("node_draining")
	NodeLeaving     = declare("node_leaving")
	NodeLost        = declare("node_lost")
	NodeUnreachable = declare("node_unreachable")
	NodeRelays      = declare("node_relays")
)

// The findings of stored data.
var (
	NoSpace        = declare("no_space")
	Corrupt        = declare("corrupt")
	NoRoomForCopy  = declare("no_room_for_copy")
	DiskNearlyFull = declare("disk_nearly_full")
	QuotaNear      = declare("quota_near")
	BackupLate     = declare("backup_late")
	BackupInFuture = declare("backup_in_future")
)

// The findings of tenants.
var (
	TenantFull      = declare("tenant_full")
	TenantLost      = declare("tenant_lost")
	TenantJobFailed = declare("tenant_job_failed")
)

// The findings of standbys and their sources.
var (
	Fenced            = declare("fenced")
	FollowInterrupted = declare("follow_interrupted")
	NotPromotable     = declare("not_promotable")
	SourceStray       = declare("source_stray")
	SourceInUse       = declare("source_in_use")
	SourceUnknown     = declare("source_unknown")
)

// The findings of certificates.
var (
	CertificateDue     = declare("certificate_due")
	CertificateExpired = declare("certificate_expired")
)
