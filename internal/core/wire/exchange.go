package wire

import (
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// TxnID identifies one attempt at a cross-shard transaction: the node that coordinates
// it, and a number that the node uses once.
type TxnID struct {
	Node kv.NodeID
	Seq  uint64
}

// Lock is a range of keys that a transaction holds. Two locks on a key
// conflict if one of them writes.
type Lock struct {
	kv.Range
	Write bool
}

// MultiRead reads several ranges at one revision: At, or the latest if At is 0. A read
// with a revision of its own uses that one. If a read fails, its result has the error; the
// others are not affected.
type MultiRead struct {
	At    kv.Revision
	Reads []kv.RangeRequest
	// Compares pair up with the last len(Compares) reads. Such a read needs only one key:
	// one that fails the compare, or else any.
	Compares []kv.Compare
	// BytesMax is the kv.TxnRequest.BytesMax of the transaction.
	BytesMax int
}

// CompareOf returns the compare that belongs to a read, nil if there is none.
func (g *MultiRead) CompareOf(read int) *kv.Compare {
	if i := read - len(g.Reads) + len(g.Compares); i >= 0 {
		return &g.Compares[i]
	}
	return nil
}

// MultiReadResponse has a result for each read of a MultiRead, in the same order.
type MultiReadResponse struct {
	Results []ReadResult
}

// ReadResult is the result of one read, or its error.
type ReadResult struct {
	Code  Code
	Text  string
	Range kv.RangeResponse
}

// Prepare locks a transaction's keys in one shard, and reads the keys for its
// evaluation. It is idempotent, and answered with Prepared. An empty Prepare is a
// heartbeat: the shard keeps the transaction's locks, and answers with Outcome.
type Prepare struct {
	Txn TxnID
	// Primary is the shard whose record decides the transaction.
	Primary   kv.ShardID
	Locks     []Lock
	MultiRead MultiRead
	// Leases are the leases to which the transaction attaches keys of this shard.
	Leases []kv.LeaseID
	// Wait queues the request if another transaction holds the locks; without it, the
	// request is refused. A transaction that waits holds locks only in shards with lower
	// IDs, so there are no deadlocks.
	Wait bool
	// LongBytes, if not 0, is the size of the transaction's longest message. The coordinator may be
	// silent for its TransferTime.
	LongBytes uint32
	// Batch is how many transactions of a batch need the shard, 0 for a single transaction. A batch
	// does not wait for keys that have been locked for long: see Prepared.Skipped.
	Batch uint32
	// After is the Seq of a committed try of the same node. The request may wait for its locks even
	// without Wait.
	After uint64
	// Values are stored with the locks. The effects of a Decide refer to them by their positions.
	Values []Value
}

// LongValueBytes is the length from which on a value goes to its shard directly.
const LongValueBytes = 2 << 10

// Value is the long value of a put in a transaction over several shards.
type Value struct {
	// ID names a value that is deposited. In a Prepare it then has no Data, and Read asks for that.
	ID   TxnID
	Data []byte
	Read bool
	// Key is set in a Deposit.
	Key []byte
}

// Deposit gives values to the leader of their shard, for a Prepare that comes within Timeout. The
// leader has them only in memory. It is idempotent, and answered with an empty Outcome.
type Deposit struct {
	Values  []Value
	Timeout time.Duration
}

// Empty reports whether this is a heartbeat. A batch prepares the system shard without keys.
func (p *Prepare) Empty() bool { return len(p.Locks)+len(p.MultiRead.Reads) == 0 && p.Batch == 0 }

// Prepared answers a Prepare.
type Prepared struct {
	// PrepareIndex is the index of the log entry that took the locks. It is never 0,
	// and distinguishes this Prepare from a later one of the same TxnID.
	PrepareIndex uint64
	MultiRead    MultiReadResponse
	// Missing are the leases of the request, and of the keys read, that are not active
	// in the shard.
	Missing []kv.LeaseID
	// Skipped are the locks of a batch that were not taken. What was read of their keys is void.
	Skipped []Lock
	// Values has one for each of the request. It has the same ID, unless the shard lacks it.
	Values []Value
}

// Sequence asks the leader of the system shard to run a transaction over several shards, in a
// batch. It must not be sent twice, and is answered as a Request.Txn is. CodeAborted leaves a
// transaction with deposits to the sender.
type Sequence struct {
	Txn     kv.TxnRequest
	Timeout time.Duration
	// Deposits, unless empty, has an ID for each put of Txn, depth first: zero if the put has its
	// value. DepositedBytes is the size of the others.
	Deposits       []TxnID
	DepositedBytes uint32
}

// Decide asks the primary shard to commit a prepared transaction. It is idempotent, and
// answered with Outcome.
type Decide struct {
	Txn TxnID
	// PrepareIndex is the PrepareIndex in the primary shard's Prepared.
	PrepareIndex uint64
	// Revision is the transaction's revision. Effect has its writes in the primary
	// shard, Others its writes in the other shards. Package mvcc encodes the effects.
	Revision kv.Revision
	Effect   []byte
	Others   []Part
}

// Part has a transaction's writes in one shard, and the PrepareIndex of that shard's
// Prepared.
type Part struct {
	Shard        kv.ShardID
	PrepareIndex uint64
	Effect       []byte
}

// Resolve tells a shard whether a transaction that it has prepared, or may have, is
// committed. If it is, the shard applies Effect. Then it releases the locks, if they have
// the same PrepareIndex or if that is 0. It is answered with Outcome.
type Resolve struct {
	Txn          TxnID
	PrepareIndex uint64
	Commit       bool
	Revision     kv.Revision
	Effect       []byte
}

// CheckTxn asks the primary shard for a transaction's outcome, on behalf of Shard, which
// has held its locks for too long. The primary aborts the transaction if it doesn't know
// it or the coordinator has timed out. It is answered with Outcome.
type CheckTxn struct {
	Txn   TxnID
	Shard kv.ShardID
}

// OutcomeState is the commit state of a transaction.
type OutcomeState uint8

// The states. The last two are final.
const (
	OutcomePending OutcomeState = iota
	OutcomeAborted
	OutcomeCommitted
)

// Outcome is a transaction's commit state and revision. In the answer to a CheckTxn, Part
// has the writes in the asking shard.
type Outcome struct {
	State    OutcomeState
	Revision kv.Revision
	Part     *Part
	// Forgotten is true if the shard has no record of these locks. State is
	// OutcomeAborted, since the transaction can't commit from now on, but it may have
	// committed long ago.
	Forgotten bool
}

// PollEvents is a long poll for a shard's events above revision After, up to the closed
// revision. The replica answers once there are events, once it knows that there are none
// up to and including Want, or after a second.
type PollEvents struct {
	// Poller identifies the node's cursor that polls. A new request of the same Poller
	// replaces the previous one, which then gets no answer.
	Poller uint64
	After  kv.Revision
	Want   kv.Revision
	// Keys is the range of the events' keys.
	Keys kv.Range
	// Needed, unless empty, allows the replica to leave out the events of other keys.
	Needed kv.RangeSet
	// PrevKV also asks for the previous version of each event's key.
	PrevKV bool
	// BytesMax is a soft limit on the response. The last revision may exceed it or, with
	// Parts, the last event.
	BytesMax uint32
	// Parts allows the replica to send a large revision in several answers. From is
	// then the previous answer's Next; After stays below it.
	Parts bool
	From  EventPosition
}

// EventPosition is the position of an event: the Sub-th of a transaction's writes.
type EventPosition struct {
	Revision kv.Revision
	Sub      uint32
}

// EventBatch answers a PollEvents with all events of revisions above After up to and
// including UpTo.
type EventBatch struct {
	UpTo   kv.Revision
	Events []ShardEvent
	// Next is set if Events end within a revision above UpTo: the position of that
	// revision's next event. From is the request's From, if Events begin there.
	Next, From EventPosition
	// Compacted is set if some of the events are compacted: the oldest revision that
	// can still be read.
	Compacted kv.Revision
}

// ShardEvent is an event and its position among its transaction's writes.
type ShardEvent struct {
	kv.Event
	Sub uint32
}

// Close asks the leader of a shard to close Revision: to promise that no more writes
// commit at or below it. It is answered with Closed.
type Close struct {
	Revision kv.Revision
}

// Closed promises that a replica which has applied Index of the sender's term has every
// write of the shard at or below Revision.
type Closed struct {
	Revision kv.Revision
	Index    uint64
}

// LeaseOp is an operation on a lease.
type LeaseOp uint8

// The operations. Those up to LeaseAttach go to the system shard, the rest to data shards.
const (
	LeaseGrant LeaseOp = iota
	LeaseRevoke
	LeaseKeepAlive
	LeaseTimeToLive
	LeaseList
	// LeaseAttach tells the system shard that keys of Shard are about to be attached to
	// the lease.
	LeaseAttach
	// LeaseActivate allows a data shard to attach keys to the lease, LeaseClose forbids
	// it. LeaseForget tells it that the lease has ended.
	LeaseActivate
	LeaseClose
	LeaseForget
	// LeaseKeys asks a data shard for the keys attached to the lease.
	LeaseKeys
)

// Lease asks for an operation on a lease. Fields that Op does not need are 0.
type Lease struct {
	Op    LeaseOp
	ID    kv.LeaseID
	TTL   int64
	Shard kv.ShardID
	// GrantID distinguishes the lease from earlier ones with the same ID, for
	// LeaseClose and LeaseForget. A LeaseAttach has it in a repair: the shard knows the
	// lease already, and the system shard revokes it there if it is gone.
	GrantID uint64
	// Splits is the data shard's number of splits, as far as the sender knows. A shard
	// that was split more often refuses LeaseClose, LeaseForget and LeaseKeys: the
	// sender must ask the new shards too.
	Splits uint64
	// From is the lowest key that LeaseKeys asks for.
	From []byte
	// Next makes LeaseKeys return the shard's first lease >= ID instead of keys. If there
	// is none, the response has no GrantID. A revision in the response reveals an earlier
	// version, which ignores Next.
	Next bool
	// Epoch is 0 in a client's request. A follower grants and revokes with that of its mode.
	Epoch uint64
	// Early saves a round trip. LeaseKeepAlive and LeaseTimeToLive then have the revision that the
	// leader knows, which may not be the last. LeaseActivate is answered once it is proposed, which
	// is enough for a transaction in that shard alone.
	Early bool
	// BytesMax, unless 0, lowers the bound for the keys that LeaseKeys and LeaseTimeToLive list.
	BytesMax int
}

// Once reports whether the request must not be sent twice. It is false for nil.
func (q *Lease) Once() bool {
	return q != nil && (q.Op == LeaseGrant || q.Op == LeaseRevoke)
}

// LeaseResponse answers a Lease.
type LeaseResponse struct {
	Lease kv.Lease
	IDs   []kv.LeaseID
	// Shards are the shards whose keys may be attached to the lease.
	Shards []kv.ShardID
	// GrantID distinguishes the lease from earlier ones with the same ID.
	GrantID uint64
	// More is true if more keys are attached than the answer has.
	More bool
}

// Compact asks the system shard to raise the cluster's compaction floor to
// Revision, or a data shard to raise its own. It is answered with Compacted.
type Compact struct {
	Revision kv.Revision
}

// Compacted has the compaction floor, and from the system shard the cluster's current
// revision.
type Compacted struct {
	Floor, Current kv.Revision
}
