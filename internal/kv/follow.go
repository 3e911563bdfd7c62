package kv

// FollowState is the part that a cluster has in a move between two clusters.
type FollowState string

// The states. A follower goes through the first four.
const (
	// Copying: it replays a snapshot of its source, and serves no client.
	Copying FollowState = "copying"
	// Following: it replays the source's changes, and passes writes to it.
	Following FollowState = "following"
	// Promoting: the source may be fenced. Writes that meet the fence are held.
	Promoting FollowState = "promoting"
	// Primary: it serves by itself.
	Primary FollowState = "primary"
	// Fenced: a follower of this cluster has taken over, or is about to.
	Fenced FollowState = "fenced"
)

// FollowStatus describes a cluster that follows another one, did so, or was followed and left.
type FollowStatus struct {
	State FollowState `json:"state"`
	// Source has the endpoints of the cluster that it follows, or did.
	Source []string `json:"source,omitempty"`
	// Strays has a sentence about each endpoint that leads elsewhere, and is not used.
	Strays []string `json:"strays,omitempty"`
	// Revision is the last that is replayed, SourceRevision the source's last that is known.
	Revision       Revision `json:"revision,omitempty"`
	SourceRevision Revision `json:"source_revision,omitempty"`
	// LagSeconds is the age of the oldest write of the source that may be missing here.
	LagSeconds float64 `json:"lag_seconds,omitempty"`
	// CopiedBytes of the snapshot's TotalBytes are done. Download and replay count half each.
	CopiedBytes int64 `json:"copied_bytes,omitempty"`
	TotalBytes  int64 `json:"total_bytes,omitempty"`
	// StartedOver says why the source was last copied again.
	StartedOver string `json:"started_over,omitempty"`
	// Kept names the files that have the keys from before it started over, with their nodes.
	Kept []string `json:"kept,omitempty"`
	// Problem says why it does not advance.
	Problem string `json:"problem,omitempty"`
	// Verdict is set until it is promoted. CalledOff says why the last promotion failed.
	Verdict   *Verdict `json:"verdict,omitempty"`
	CalledOff string   `json:"called_off,omitempty"`
	// SourceFence is set if a promotion may have fenced the source. SourceRenewals counts the
	// leases that clients still renew there.
	SourceFence    SourceFence `json:"source_fence,omitempty"`
	SourceRenewals int         `json:"source_renewals,omitempty"`
}

// ForcedBump is more revisions than a source can be ahead of its follower by its own writes.
const ForcedBump Revision = 1_000_000_000

// Verdict says whether a follower could be promoted now, and what that would lose.
type Verdict struct {
	// Promotable means that a promotion would lose nothing. Otherwise there are Obstacles.
	Promotable bool     `json:"promotable"`
	Obstacles  []string `json:"obstacles,omitempty"`
	// Forceable means that it could be promoted without its source. Loss is nil if it is unknown.
	Forceable bool       `json:"forceable"`
	Loss      *LossBound `json:"loss,omitempty"`
}

// LossBound is what a forced promotion would lose: at most the writes of the last Seconds, and at
// least so many Revisions.
type LossBound struct {
	Seconds   float64 `json:"seconds"`
	Revisions int64   `json:"revisions"`
}

// SourceFence is what a cluster knows of its source since a promotion began.
type SourceFence string

// The cluster looks at its old source until that follows it, or is gone.
const (
	// SourceFenced: it refuses writes.
	SourceFenced SourceFence = "fenced"
	// SourceWasFenced: it does not answer or denies access, and refused writes when last seen.
	SourceWasFenced SourceFence = "was_fenced"
	// SourceUnknown: it may be fenced, or take writes.
	SourceUnknown SourceFence = "unknown"
	// SourceDenied: it runs and may take writes, but refuses this cluster's credentials.
	SourceDenied SourceFence = "denied"
	// SourceWritable: it takes writes, and so does this cluster.
	SourceWritable SourceFence = "writable"
	// SourceFollows: it has become a standby of this cluster.
	SourceFollows SourceFence = "follows"
	// SourceGone: the operator has said so.
	SourceGone SourceFence = "gone"
)
