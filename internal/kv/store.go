package kv

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
)

// Store is the key-value interface behind all APIs. A node, a remote client and a fake
// implement it and pass one conformance suite.
//
// All methods block until done or until ctx ends, and are safe for concurrent use. They
// don't modify requests. The caller must not do so either, even after an error: the
// store may still use the bytes. The caller owns responses, but must not change the
// bytes of values: other responses may share them.
//
// Every answer is strictly serializable unless Serializable was asked for: an answer
// reflects every write that was answered before the request began. After an error that
// wraps ErrUncertain, a write may have happened or not; after any other error it has
// not happened and never will.
type Store interface {
	// Range reads. It returns ErrCompacted, ErrFutureRevision, ErrInvalid,
	// ErrNoLeader, ErrTimeout or ErrTooManyRequests.
	Range(ctx context.Context, req RangeRequest) (RangeResponse, error)

	// Txn evaluates and writes atomically, in any number of shards; a single put or
	// delete is a Txn with one operation. It returns the errors of Range,
	// ErrKeyNotFound, ErrDuplicateKey, ErrLeaseNotFound, ErrTooManyOps, ErrTooLarge,
	// ErrConflict after too many conflicts with others, and ErrUncertain when the
	// outcome is unknown.
	Txn(ctx context.Context, req TxnRequest) (TxnResponse, error)

	// Compact makes the history below a revision unreadable, in the whole cluster, and
	// returns the current revision. From then on, reads and watches below it are
	// refused. The error is ErrCompacted if the revision is not above the last
	// compaction's, and ErrFutureRevision if it is above the current one. Disk space is
	// freed later, in the background.
	Compact(ctx context.Context, rev Revision) (Revision, error)

	// BumpRevision skips revisions until the current one is at least rev, and returns the
	// current one. No key changes, and the history stays. It returns ErrInvalid above
	// BumpMax. It is idempotent, and may have happened after any other error.
	BumpRevision(ctx context.Context, rev Revision) (Revision, error)

	// Watch opens a stream of watches. It ends with ctx. It returns
	// ErrTooManyRequests and ErrStopped.
	Watch(ctx context.Context) (WatchStream, error)

	// LeaseGrant creates a lease. It returns ErrLeaseExists, ErrLeaseTTLTooLarge,
	// ErrInvalid, and the errors of Txn when there is no leader.
	LeaseGrant(ctx context.Context, req LeaseGrantRequest) (Lease, error)
	// LeaseRevoke ends a lease and deletes its keys atomically. It returns the revision
	// of the deletion, the current one if there were no keys, or ErrLeaseNotFound.
	LeaseRevoke(ctx context.Context, id LeaseID) (Revision, error)
	// LeaseKeepAlive gives the lease its full time to live again. It returns
	// ErrLeaseNotFound for a lease that is not there or has expired.
	LeaseKeepAlive(ctx context.Context, id LeaseID) (Lease, error)
	// LeaseTimeToLive returns a lease's remaining time and optionally its keys, or
	// ErrLeaseNotFound.
	LeaseTimeToLive(ctx context.Context, id LeaseID, keys bool) (Lease, error)
	// Leases lists all leases.
	Leases(ctx context.Context) (LeaseList, error)

	// Status returns the node's view of itself and its cluster. It is local and does
	// not wait for a leader.
	Status(ctx context.Context) (Status, error)
}

// Put is a Txn of one put.
func Put(ctx context.Context, s Store, req PutRequest) (TxnResponse, error) {
	return s.Txn(ctx, TxnRequest{Success: []Op{{Put: &req}}})
}

// Delete is a Txn of one delete.
func Delete(ctx context.Context, s Store, req DeleteRequest) (TxnResponse, error) {
	return s.Txn(ctx, TxnRequest{Success: []Op{{Delete: &req}}})
}

// SkipTo raises the revision to rev, and compacts all below, so that watchers list again. It may be
// repeated.
func SkipTo(ctx context.Context, s Store, rev Revision) error {
	if _, err := s.BumpRevision(ctx, rev); err != nil {
		return err
	}
	if _, err := s.Compact(ctx, rev); !errors.Is(err, ErrCompacted) {
		return err
	}
	return nil
}

// Status is a node's view of itself and its cluster.
type Status struct {
	Cluster ClusterID `json:"cluster_id,string"`
	Node    NodeID    `json:"node_id"`
	Name    string    `json:"name"`
	Version string    `json:"version"`
	// Founding is 0 until the node knows it. It can change until all founders have met.
	Founding FoundingID `json:"founding_id,omitempty,string"`
	// History is that of the cluster's keys. It is zero until the node knows it.
	History History `json:"history,omitzero"`
	// Revision is the highest that the node has seen.
	Revision Revision `json:"revision"`
	Ready    bool     `json:"ready"`
	// Waiting describes what the node waits for while it is not ready.
	Waiting string `json:"waiting,omitempty"`
	// Stopping is true if the node will stop as soon as no shard needs it for a quorum.
	Stopping bool `json:"stopping,omitempty"`
	// ReadOnly is true if the node was restored only to be read.
	ReadOnly bool `json:"read_only,omitempty"`
	// Joining is true while the node lacks a complete replica of a shard assigned to it.
	// Other nodes must not be stopped meanwhile.
	Joining bool          `json:"joining,omitempty"`
	Nodes   []NodeStatus  `json:"nodes"`
	Storage StorageStatus `json:"storage"`
	// Alarms are the alarms known to the node.
	Alarms []Alarm `json:"alarms,omitempty"`
	// PartlyFull is true if some shard or tenant takes puts in spite of the alarms for space.
	PartlyFull bool `json:"-"`
	// Findings are the faults of all nodes, as this one knows them.
	Findings []Finding `json:"findings,omitempty"`
	// Certificates say when the node's certificates expire.
	Certificates []Certificate `json:"certificates,omitempty"`
	// Backups describe the cluster's automatic backups, nil if this node makes none.
	Backups *BackupStatus `json:"backups,omitempty"`
	Shards  []ShardStatus `json:"shards"`
	Tenants TenantsStatus `json:"tenants,omitzero"`
	// Follow is nil unless the cluster has followed another one, or is fenced.
	Follow *FollowStatus `json:"follow,omitempty"`
	// Standbys are those that have polled this node.
	Standbys []Standby `json:"standbys,omitempty"`
	// Borders are the split keys of the node's shard map, ascending. They are not serialized.
	Borders [][]byte `json:"-"`
	// MapVersion is the version of the node's shard map.
	MapVersion uint64 `json:"map_version,omitempty"`
	// Calls is nil if the node has had none lately, and for users without the role root.
	Calls *Calls `json:"calls,omitempty"`
	PlacementSettings
}

// PlacementSettings are a node's settings for placing replicas and leaders.
type PlacementSettings struct {
	// Zone is the node's zone label, or "".
	Zone string `json:"zone,omitempty"`
	// Replicas is the node's configured replication factor.
	Replicas int `json:"replicas,omitempty"`
	// Everywhere is true if every voting member should have every shard. Replicas then
	// grows with their number.
	Everywhere bool `json:"replicas_everywhere,omitempty"`
	// AvoidsLeading is true if other nodes should lead its shards.
	AvoidsLeading bool `json:"avoids_leading,omitempty"`
}

// CheckPeer refuses a host and port as a peer address if a running node serves clients there.
func (s *Status) CheckPeer(address string) error {
	for _, n := range s.Nodes {
		if n.Connected && strings.TrimPrefix(n.Client, "https://") == address {
			return Invalid("%s serves clients at %s; give the address for other nodes, "+
				"as in --peer", n.Label(), address)
		}
	}
	return nil
}

// Shard returns the status of the node's replica of a shard, nil if it has none.
func (s *Status) Shard(id ShardID) *ShardStatus {
	i, ok := slices.BinarySearchFunc(s.Shards, id, func(s ShardStatus, id ShardID) int {
		return cmp.Compare(s.ID, id) // a node lists its shards in order
	})
	if !ok {
		return nil
	}
	return &s.Shards[i]
}

// HasAllKeys reports whether the node has a complete replica of every user shard.
func (s *Status) HasAllKeys() bool {
	var ranges []Range
	for i := range s.Shards {
		if shard := &s.Shards[i]; !shard.ID.IsSystem() && !shard.Joining {
			ranges = append(ranges, Range{Start: shard.Start, End: shard.End})
		}
	}
	return len(Gaps(ranges)) == 0
}

// IsLearner reports whether the node itself is a learner.
func (s *Status) IsLearner() bool {
	return slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool {
		return n.ID == s.Node && n.IsLearner()
	})
}

// IsLearner reports whether the node waits for its promotion, or for its first shard of keys.
// Clients of etcd send a learner no requests.
func (n NodeStatus) IsLearner() bool { return n.Learner || n.Joining && !n.HasOthers }

// Label returns the node's display name; see NodeName.
func (n NodeStatus) Label() string { return NodeName(n.ID, n.Name) }

// Moved returns n with its registered peer address changed to peer.
func (n NodeStatus) Moved(peer string) NodeStatus {
	n.Peer, n.RunsAt = peer, cmp.Or(n.RunsAt, n.Peer)
	if !n.Connected || n.RunsAt == peer {
		n.RunsAt = ""
	}
	return n
}

// NodeStatus is a node of the cluster as another sees it.
type NodeStatus struct {
	ID   NodeID `json:"id"`
	Name string `json:"name"`
	Peer string `json:"peer"`
	// RunsAt is the peer address of a node that was moved to Peer and still runs at its old one,
	// "" for other nodes.
	RunsAt    string `json:"runs_at,omitempty"`
	Client    string `json:"client"`
	Connected bool   `json:"connected"`
	// MoreClients has its other addresses for clients, separated by commas, for etcd's API.
	MoreClients string `json:"-"`
	// Via is the relay of a detour to the node, 0 if there is no detour.
	Via NodeID `json:"via,omitempty"`
	// Joining is true if one of the reporting node's shards should have a voter on this
	// node, but has none yet.
	Joining bool `json:"joining,omitempty"`
	// HasOthers is true if a joining node already votes in another user shard.
	HasOthers bool `json:"has_others,omitempty"`
	// Learner is true if the node was added as a learner, and has not been promoted.
	Learner bool `json:"learner,omitempty"`
	Contact
	// Leaving means that the node was removed and still has replicas.
	Leaving bool `json:"leaving,omitempty"`
	// Drained is true if the node's replicas are being or have been moved away, and it
	// gets no new ones.
	Drained bool `json:"drained,omitempty"`
	Loss
	Downtime
	// Problem explains why the node is unreachable, relayed or refused.
	Problem string `json:"problem,omitempty"`
}

// ShardStatus is a shard as one of its replicas sees it.
type ShardStatus struct {
	ID ShardID `json:"id"`
	// Start and End bound the shard's keys; a nil End is no bound.
	Start []byte `json:"start"`
	End   []byte `json:"end"`
	// Leader is the node that leads, 0 if none is known.
	Leader  NodeID `json:"leader"`
	Term    uint64 `json:"term"`
	Commit  uint64 `json:"commit"`
	Applied uint64 `json:"applied"`
	// Revision is the last that this replica applied.
	Revision Revision `json:"revision"`
	// Replica is the ID of the replica that made this status, 0 from nodes of earlier
	// versions.
	Replica ReplicaID `json:"replica,omitempty"`
	// Joining is true if the replica has not caught up since its node started, or is not
	// a voter.
	Joining bool `json:"joining,omitempty"`
	// Bytes estimates the size of the keys on disk, 0 if it is small or not measured
	// yet.
	Bytes int64 `json:"bytes,omitempty"`
	// Middle is the key that splits the shard into halves. It is set if the node finds
	// the shard large enough for a split.
	Middle []byte `json:"-"`
	// Traffic is this replica's recent request rate.
	Traffic Traffic `json:"traffic,omitzero"`
	// NoSpace is true if the shard is a tenant's, and has that alarm. Its leader tells that.
	NoSpace bool `json:"no_space,omitempty"`
	ShardPlan
	// Replicas is filled by the shard's leader alone, as are the next fields.
	Replicas []ReplicaStatus `json:"replicas,omitempty"`
	// Standbys are the replicas on nodes that are learners. They are not among Replicas.
	Standbys []ReplicaStatus `json:"standbys,omitempty"`
	// Changing is true until a quorum has persisted that the last change of voters is
	// committed.
	Changing bool `json:"changing,omitempty"`
}

// ShardPlan is what the shard map says of a shard.
type ShardPlan struct {
	// Tenant is the name of the tenant whose shard it is, "" for the default tenant.
	Tenant string `json:"tenant,omitempty"`
	// MergesInto is the shard that this one is to be merged into, 0 for none. It is filled by the
	// shard's leader alone.
	MergesInto ShardID `json:"merges_into,omitempty"`
	// MergeCalledOff is true if the merge is cancelled but the shard has not aborted it
	// yet. Aborting needs a leader, so every replica reports this.
	MergeCalledOff bool `json:"merge_called_off,omitempty"`
	// Takes is a shard that was merged into this one, as long as a replica lacks its keys.
	Takes ShardID `json:"takes,omitempty"`
	// Nodes are the nodes that should have a replica, and without a leader also those that still
	// vote. The leader fills it only if one of them has no replica, and nodes of earlier
	// versions never do. It must not be changed.
	Nodes []NodeID `json:"nodes,omitempty"`
}

// Traffic is a shard's request rate, per second.
type Traffic struct {
	Reads  int64 `json:"reads_per_second"`
	Writes int64 `json:"writes_per_second"`
	// Work is the Load, with each operation of a transaction counted. CutWork is the part of it
	// in transactions over several shards.
	Work    int64 `json:"work,omitempty"`
	CutWork int64 `json:"cut_work,omitempty"`
	// WrittenBytes is the size of the values that the leader gets.
	WrittenBytes int64 `json:"written_bytes_per_second,omitempty"`
	// Middle is the key that halves the load. It is set if the shard could be split there, and is
	// busy enough for the node's settings.
	Middle []byte `json:"middle_base64,omitempty"`
	// Borders come with Middle before the first split. They halve its halves, then the quarters.
	Borders [][]byte `json:"borders_base64,omitempty"`
	// MostlyFrom is the node that sent at least three quarters of the leader's load. It
	// is 0 if there is none, or if that load was low.
	MostlyFrom NodeID `json:"mostly_from,omitempty"`
}

// ReadsPerWrite is the CPU cost of a write, in reads.
const ReadsPerWrite = 4

// BytesPerWrite is how many bytes of values cost as much as one more write.
const BytesPerWrite = 512

// Load returns the total load in write equivalents per second.
func (t Traffic) Load() int64 { return t.Writes + t.Reads/ReadsPerWrite }

// ReplicaStatus is a replica as its leader sees it.
type ReplicaStatus struct {
	ID      ReplicaID `json:"id"`
	Node    NodeID    `json:"node"`
	Learner bool      `json:"learner"`
	// Match is the last log index known to be saved there; Lag is how many
	// entries the leader's log is ahead of it.
	Match uint64 `json:"match"`
	Lag   uint64 `json:"lag"`
	// Silent is true if it has not answered the leader recently.
	Silent bool `json:"silent,omitempty"`
}
