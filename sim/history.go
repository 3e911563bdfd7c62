package sim

import (
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

// Op is one operation of a client: request, response and times. Begin and End are
// places in the order of all beginnings and ends of a run, which tells which operations
// were over before another began.
type Op struct {
	ID     uint64
	Client int
	Node   kv.NodeID
	// Exactly one of Txn, Range, Compact, Lease, Alarm and Record is set.
	Txn     *kv.TxnRequest
	Range   *kv.RangeRequest
	Compact *CompactOp
	Lease   *LeaseOp
	Alarm   *AlarmOp
	Record  *RecordOp
	// BumpTo skips revisions. Txn is empty then, since the answer is that of such a transaction.
	BumpTo kv.Revision
	// Clears makes Txn delete its ranges in parts, as if it had been too large.
	Clears bool
	// DirectBytes is that of worker.Request.
	DirectBytes int
	// Again is the ID of the operation that it repeats, 0 for none.
	Again uint64
	Span
	// The answer: exactly one is set once the operation has ended. Compact, Lease,
	// Alarm and Record hold their own responses.
	TxnResponse   *kv.TxnResponse
	RangeResponse *kv.RangeResponse
	Err           error
	// then is called at the operation's end, if not nil.
	then   func()
	tenant *tenant
}

// Span is the time of an operation. Begin and End are places in the order; End is 0
// while it is pending. Asked and Answered are the same two moments in true time.
type Span struct {
	Begin, End      int
	Asked, Answered Time
}

// Outcome is the outcome of an operation, as far as it is known.
type Outcome uint8

const (
	// Done operations were answered.
	Done Outcome = iota
	// Refused operations did not take effect and never will.
	Refused
	// Unknown operations may have taken effect, or may still do so.
	Unknown
)

// Outcome returns the operation's outcome, as the client knows it.
func (o *Op) Outcome() Outcome {
	switch {
	case o.End == 0 || errors.Is(o.Err, kv.ErrUncertain):
		return Unknown
	case o.Err != nil:
		return Refused
	}
	return Done
}

// Revision returns the answer's revision, 0 if it has none.
func (o *Op) Revision() kv.Revision {
	switch {
	case o.Compact != nil:
		return o.Compact.Response.Current
	case o.Lease != nil:
		return o.Lease.Response.Lease.Revision
	case o.Alarm != nil, o.Record != nil:
		return 0
	case o.TxnResponse != nil:
		return o.TxnResponse.Revision
	}
	return o.RangeResponse.Revision
}

func (o *Op) String() string {
	text := fmt.Sprintf("op %d of client %d at %v (%d to %d): ", o.ID, o.Client, o.Node,
		o.Begin, o.End)
	switch {
	case o.BumpTo != 0:
		text += fmt.Sprintf("bump to %v", o.BumpTo)
	case o.Txn != nil:
		text += describeTxn(o.Txn)
	case o.Range != nil:
		text += describeRange(o.Range)
	case o.Compact != nil:
		text += o.Compact.String()
	case o.Alarm != nil:
		text += o.Alarm.String()
	case o.Record != nil:
		text += o.Record.String()
	default:
		text += o.Lease.String()
	}
	switch {
	case o.Err != nil:
		text += fmt.Sprintf(" = %v", o.Err)
	case o.TxnResponse != nil:
		text += fmt.Sprintf(" = %s", describeTxnResponse(o.TxnResponse))
	case o.RangeResponse != nil:
		text += fmt.Sprintf(" = %s", describeRangeResponse(o.RangeResponse))
	}
	return text
}

// Write is one version that a transaction wrote.
type Write struct {
	// Sub is the write's number in the transaction, from 0, over all shards.
	Sub       uint32
	Key       string
	Value     string
	Tombstone bool
	Create    kv.Revision
	Version   int64
	Lease     kv.LeaseID
}

// Commit has the writes of a transaction that the replicas of a shard hold. A
// transaction over several shards has several, until join merges them; Shard is then
// the first one's.
type Commit struct {
	Revision kv.Revision
	Shard    kv.ShardID
	// Writes are in the order of the transaction.
	Writes []Write
}

// History is one tenant's run: what clients saw, and the commits that the replicas hold in
// the end, in the order of the revisions.
type History struct {
	Distance Distance
	Ops      []*Op
	Commits  []Commit
	// Watchings are all watches, Progress the answers to progress requests on their
	// streams.
	Watchings []*Watching
	Progress  []Progress
	// Leases are all leases of the run, Reigns the times at which a new leader of the
	// system shard had loaded them.
	Leases map[kv.LeaseID]*Tenure
	Reigns []Time
	// Freezes are the times at which a node's clock stood still, each from and until.
	Freezes [][2]Time
	// Outages are the times at which a node stopped and left the system shard without a
	// leader or a majority.
	Outages []Time
	// Healed is when all faults had ended; Drift bounds the clocks' drift; Gentle tells
	// that leadership transfers were the worst faults.
	Healed Time
	Drift  float64
	Gentle bool
	// Repeats tells that messages may have arrived twice, and Replays that the second time may have
	// been seconds later.
	Repeats, Replays bool
	// Tenant is whose history it is. QuotaBytes is its first quota, 0 if no run reaches that.
	Tenant     kv.ShardID
	QuotaBytes int64
	// opsAfter precedes the ID of the first operation.
	opsAfter uint64
	// order counts beginnings and ends.
	order int
}

// next is the next place in the order.
func (h *History) next() int {
	h.order++
	return h.order
}

func (h *History) begin(o *Op) {
	h.order++
	o.Begin = h.order
	h.Ops = append(h.Ops, o)
}

func (h *History) end(o *Op) {
	h.order++
	o.End = h.order
}
