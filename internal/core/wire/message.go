// Package wire defines the messages between nodes.
//
// It owns the messages and their encoding, which is written by hand: most of a
// cluster's traffic is MsgApp, for which generated code takes several times as long
// (docs/decisions/0002). The scheme is in encoding.go, and described in
// docs/internals/wire-format.md. Decoders accept any bytes: they return ErrMalformed, never
// panic, and never allocate more than a small multiple of their input. Packages replica
// and worker decide which messages to send, and package transport sends them.
package wire

import (
	raftpb "go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/kv"
)

// Instant is a moment on a node's own monotonic clock, in nanoseconds. Instants of
// different nodes can't be compared.
type Instant int64

// Earlier returns the earlier of two deadlines, where 0 means none.
func Earlier(a, b Instant) Instant {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// Message is a message between two nodes. Exactly one of its pointers is set. It is immutable
// once sent.
type Message struct {
	Raft     *Raft
	Request  *Request
	Response *Response
	Greeting *Greeting
	// Heartbeats are sent only to nodes that support them: see Raft.Idle.
	Heartbeats *Heartbeats
	// Counts is zero unless the cluster has several shards with keys.
	Counts LogCounts
}

// LogCounts let a node find out that its data directory is an old copy: see worker.Witness.
type LogCounts struct {
	// Receiver is the highest count that the sender has had from the receiver.
	Sender, Receiver LogCount
}

// LogCount is the number of durable writes to a node's log.
type LogCount struct {
	// Log distinguishes the logs that a node has had. It is 0 if the count is unknown.
	Log uint32
	// Writes counts the writes that the node has made while all its replicas had caught up since
	// its start. Early counts the other writes since the last of those.
	Early  uint32
	Writes uint64
}

// Exceeds reports whether c is a later count of the same log than d.
func (c LogCount) Exceeds(d LogCount) bool {
	return c.Writes > d.Writes || c.Writes == d.Writes && c.Early > d.Early
}

// Raft is a message between two replicas of a shard. MsgSnap is never sent this way:
// snapshots are streamed (see SnapshotHeader).
type Raft struct {
	Shard kv.ShardID
	// Msg carries everything that raft needs; From and To are ReplicaIDs.
	Msg *raftpb.Message
	// Stamp is the time at which the leader sent a heartbeat, by its own clock. The
	// response returns the same number, which extends the leader's lease. 0 is no
	// stamp.
	Stamp Instant
	// Lease, in a heartbeat, is for how long the follower is not to vote. 0 is the longest.
	Lease Instant
	// Closed, in a heartbeat, promises that a replica that has applied up to
	// ClosedIndex in this term has every write at or below this revision. 0 is no
	// promise.
	Closed      kv.Revision
	ClosedIndex uint64
	// Allocated, in a heartbeat of the system shard, is the last revision that the
	// oracle assigned. 0 is unknown.
	Allocated kv.Revision
	// Followed, in a heartbeat, means that a quorum has answered one of the last two seconds.
	Followed bool
	// Compacted, in a heartbeat to a follower that does not answer, is the compaction floor.
	Compacted kv.Revision
	// Silences, in a heartbeat, has two numbers for each lock whose coordinator has fallen silent:
	// the index of its prepare entry, and the milliseconds of silence.
	Silences []uint64
	// Idle, in a heartbeat response, means that the follower is ready to go idle and
	// supports Heartbeats.
	Idle bool
	// Backlog is set in the response to a heartbeat.
	Backlog
}

// Backlog is the background work that a follower has left.
type Backlog struct {
	// Copying is true while it copies or flushes data for a split, Counting while it
	// counts its keys.
	Copying, Counting bool
}

// Heartbeats coalesces the heartbeats of all idle shards from one node to another, or the
// responses to them.
type Heartbeats struct {
	// Stamp is the time at which they were sent, by the leaders' clock. The answer
	// returns the same number.
	Stamp  Instant
	Answer bool
	Shards []Heartbeat
	// Bundles stand for the heartbeats of further shards.
	Bundles []Bundle
}

// Heartbeat is the heartbeat for one idle shard.
type Heartbeat struct {
	Shard kv.ShardID
	// Replica is the follower, in both directions.
	Replica kv.ReplicaID
	Term    uint64
	// Index is the leader's last log index, which it has applied. A replica that has
	// applied Index has every write up to revision Closed.
	Index  uint64
	Closed kv.Revision
	// Refused, in a response, means that the follower can't go idle.
	Refused bool
	// Bundle, if not 0, is the ID of a bundle that stands for this heartbeat from now on.
	Bundle uint64
	Place  BundlePlace
}

// BundlePlace is a heartbeat's index in its bundle, below BundleShardsMax.
type BundlePlace uint8

// BundleShardsMax is the number of bits of Bundle.Taken.
const BundleShardsMax = 64

// Bundle is shorthand for repeating, or answering, all heartbeats that named its ID. It
// is sent only to a node that has acknowledged the bundle.
type Bundle struct {
	ID uint64
	// Closed replaces Heartbeat.Closed.
	Closed kv.Revision
	// Taken, in a response, is the bitmap of accepted heartbeats.
	Taken uint64
}

// Request is for the leader of a shard, or with Serializable for any replica. Exactly
// one of the fields after MapVersion is set.
type Request struct {
	// ID is chosen by the sender, and is also in the Response. Its top 8 bits name the
	// sender's worker.
	ID    uint64
	Shard kv.ShardID
	// MapVersion is that of the map by which it was routed. With 0 it passes any Fence.
	MapVersion uint64

	Txn   *kv.TxnRequest
	Range *RangeAt
	// Oracle asks the system shard for revisions.
	Oracle     *OracleRequest
	MultiRead  *MultiRead
	Deposit    *Deposit
	Sequence   *Sequence
	Prepare    *Prepare
	Decide     *Decide
	Resolve    *Resolve
	CheckTxn   *CheckTxn
	Merge      *Merge
	PollEvents *PollEvents
	Close      *Close
	Lease      *Lease
	Versions   *ListVersions
	Maintenance
}

// RangeAt is a range read at a revision that the sender took from the oracle after its
// own request had arrived. With At 0 the shard's leader takes one.
type RangeAt struct {
	kv.RangeRequest
	At kv.Revision
	// IfClosed lets a follower answer if it has closed the revision. The sender has
	// checked that the revision was not compacted when it took At, which a follower may
	// not know yet.
	IfClosed bool
	// LongValues means that the answer is probably long, even for a single key.
	LongValues bool
}

// OracleRequest asks for Count new revisions, or with Count 0 for the last assigned
// one.
type OracleRequest struct {
	Count uint32
	// BumpTo asks to skip revisions until the last one is at least this. A shard that
	// assigns its own revisions does so with a transaction, and answers with its
	// response.
	BumpTo kv.Revision
}

// Response answers the Request with the same ID. With CodeOK exactly one of the other
// fields is set.
type Response struct {
	ID   uint64
	Code Code
	// Text details an error.
	Text string
	// Spent is the time that the request has taken at the sender, since the last notice.
	Spent Stages
	// NoticeOf makes this a notice about the unanswered request with that ID. It has only Spent.
	// ID then names the worker and no request.
	NoticeOf uint64
	// Leader is set with CodeNotLeader: the leader, as far as the sender knows.
	Leader     kv.NodeID
	Txn        *kv.TxnResponse
	Range      *kv.RangeResponse
	Oracle     *OracleResponse
	MultiRead  *MultiReadResponse
	Prepared   *Prepared
	Outcome    *Outcome
	EventBatch *EventBatch
	Closed     *Closed
	Lease      *LeaseResponse
	Versions   *VersionPage
	MaintenanceResponse
}

// OracleResponse assigns the revisions Base, Base+1, … Base+Count-1. Base-1 was the
// last one assigned before.
type OracleResponse struct {
	Base  kv.Revision
	Count uint32
	// Compacted is the cluster's compaction floor, 0 for none.
	Compacted kv.Revision
}

// MapRequest asks for the cluster's map, or to replace it, or announces a new one.
type MapRequest struct {
	// Known is the sender's version. The response then has only a newer map.
	Known uint64
	// Next is the new map, encoded by package placement, nil to read the current one.
	// It replaces the map whose version is one lower.
	Next []byte
	// Linearizable asks for the map of a leader that has checked that it still leads.
	// Otherwise any node answers with the map that it has.
	Linearizable bool
	// Announce makes this a one-way notice that the sender has version Known.
	Announce bool
}

// Once reports whether the request must not be sent twice: the second time its map would
// no longer be the next one. It is false for nil.
func (q *MapRequest) Once() bool { return q != nil && len(q.Next) > 0 }

// MapResponse is the cluster's map, encoded by package placement. Data is nil if the
// sender of the request has it already.
type MapResponse struct {
	Data []byte
}

// Role is a node's role in its cluster, which depends on its data directory (package
// member).
type Role uint8

const (
	// RoleUndecided: the directory is new, and the peers have not answered yet whether
	// the node had another one before.
	RoleUndecided Role = iota
	// RoleFounder: the directory is the node's first one, from the start of the
	// cluster.
	RoleFounder
	// RoleReplacement: the directory replaces a lost one. The node gets new replicas.
	RoleReplacement
)

// Greeting tells a peer the sender's node and data directory. Nodes send it about once
// a second. The answer has Reply set.
type Greeting struct {
	Node Node
	Role Role
	// Reply marks an answer. Known is then the receiver's incarnation that the sender
	// had on record before, 0 if none.
	Reply bool
	Known kv.Incarnation
	// Level is the sender's feature level.
	Level Level
	// FoundersLevel is the level with which the cluster began, 0 if the sender does not know it.
	FoundersLevel Level
	// Fork, unless empty, says why the cluster is the later side of a fork. The sender stops.
	Fork string
	// Stamp is the sender's time. Echo is the receiver's last Stamp, plus the time since that
	// arrived. So the receiver's time exceeds it by a round trip. 0 is unknown.
	Stamp, Echo Instant
}

// Level says which features a node has. Package feature has the table.
type Level uint8

// Node is a node of the cluster, with its addresses.
type Node struct {
	ID          kv.NodeID
	Incarnation kv.Incarnation
	Name        string
	// Peer and Client are its addresses (package netaddr) for other nodes and for clients.
	Peer, Client string
	// MoreClients has its other addresses for clients, separated by commas.
	MoreClients string
	// Process is a random number for each start of the node. Only a hello has it.
	Process uint64
}

// SnapshotHeader begins a stream with a shard's whole state for one replica. The
// engine's pairs in the shard's spans follow.
type SnapshotHeader struct {
	Shard kv.ShardID
	// Msg is raft's MsgSnap: metadata without data.
	Msg *raftpb.Message
	// Descriptor is the shard's encoded placement.Descriptor, which lists the receiving
	// replica.
	Descriptor []byte
	// Samples describes some entries that the snapshot includes. Package replica encodes it.
	Samples []byte
}
