package wire

import (
	"encoding/binary"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// SizeHint adds these for a message or an element, besides its byte slices.
const (
	messageOverheadBytes = 256
	elementOverheadBytes = 32
)

// SizeHint returns the approximate size of m in bytes, encoded or in memory, to bound
// queues. It is never less than the size of the encoding.
func (m *Message) SizeHint() int {
	size := messageOverheadBytes
	switch {
	case m.Raft != nil:
		size += len(m.Raft.Msg.GetContext()) + numbersSize(m.Raft.Silences)
		for _, e := range m.Raft.Msg.GetEntries() {
			size += elementOverheadBytes + len(e.Data)
		}
	case m.Request != nil:
		size += requestSize(m.Request)
	case m.Response != nil:
		size += responseSize(m.Response)
	case m.Greeting != nil:
		n := &m.Greeting.Node
		size += len(n.Name) + len(n.Peer) + len(n.Client) + len(n.MoreClients) +
			len(m.Greeting.Fork)
	case m.Heartbeats != nil:
		size += len(m.Heartbeats.Shards)*heartbeatBytesMax +
			len(m.Heartbeats.Bundles)*bundleBytesMax
	}
	return size
}

// TransferTime returns by how much a timeout grows for a message of so many bytes, which would
// otherwise be repeated before it has arrived. It is 0 below 4 MiB, and assumes 8 MiB a second.
func TransferTime(bytes int) Instant { return Instant(bytes>>22) * Instant(time.Second/2) }

// TransferTime returns the TransferTime of the request's size.
func (q *Request) TransferTime() Instant { return TransferTime(requestSize(q)) }

func requestSize(q *Request) int {
	switch {
	case q.Txn != nil:
		return txnSize(q.Txn)
	case q.Sequence != nil:
		return txnSize(&q.Sequence.Txn) + elementOverheadBytes*len(q.Sequence.Deposits)
	case q.Deposit != nil:
		return valuesSize(q.Deposit.Values)
	case q.Range != nil:
		return rangeSize(&q.Range.RangeRequest)
	case q.MultiRead != nil:
		return multiReadSize(q.MultiRead)
	case q.Prepare != nil:
		return prepareSize(q.Prepare)
	case q.Decide != nil:
		return decideSize(q.Decide)
	case q.Resolve != nil:
		return len(q.Resolve.Effect)
	case q.Lease != nil:
		return len(q.Lease.From)
	case q.Status != nil:
		return len(q.Status.Topic) + len(q.Status.Query)
	case q.Versions != nil:
		return len(q.Versions.Keys.Start) + len(q.Versions.Keys.End)
	case q.Follow != nil:
		return len(q.Follow.Data) + len(q.Follow.Changes)
	case q.Compare != nil:
		return len(q.Compare.Position)
	case q.Merge != nil:
		return len(q.Merge.Descriptor)
	case q.PollEvents != nil:
		return pollEventsSize(q.PollEvents)
	}
	return 0
}

func txnSize(t *kv.TxnRequest) int {
	size := elementOverheadBytes
	for i := range t.Compares {
		c := &t.Compares[i]
		size += elementOverheadBytes + len(c.Key) + len(c.RangeEnd) + len(c.Value)
	}
	for _, ops := range [][]kv.Op{t.Success, t.Failure} {
		for i := range ops {
			size += opSize(&ops[i])
		}
	}
	return size
}

func opSize(op *kv.Op) int {
	const overhead = 2 * elementOverheadBytes
	switch {
	case op.Range != nil:
		return overhead + rangeSize(op.Range)
	case op.Put != nil:
		return overhead + len(op.Put.Key) + len(op.Put.Value)
	case op.Delete != nil:
		return overhead + len(op.Delete.Start) + len(op.Delete.End)
	case op.Txn != nil:
		return overhead + txnSize(op.Txn)
	}
	return overhead
}

// rangeSize returns the size of a range request without the fixed overhead.
func rangeSize(q *kv.RangeRequest) int {
	size := len(q.Start) + len(q.End)
	if q.Select != nil {
		size += 2 * elementOverheadBytes
	}
	return size
}

func responseSize(p *Response) int {
	size := len(p.Text)
	switch {
	case p.Txn != nil:
		size += txnResponseSize(p.Txn)
	case p.Range != nil:
		size += keyValuesSize(p.Range.KVs)
	case p.Status != nil:
		size += len(p.Status.Topic) + len(p.Status.Data)
	case p.Followed != nil:
		size += len(p.Followed.Data)
	case p.Map != nil:
		size += len(p.Map.Data)
	case p.MultiRead != nil:
		size += multiReadResponseSize(p.MultiRead)
	case p.Prepared != nil:
		size += multiReadResponseSize(&p.Prepared.MultiRead) + numbersSize(p.Prepared.Missing) +
			locksSize(p.Prepared.Skipped) + valuesSize(p.Prepared.Values)
	case p.Outcome != nil && p.Outcome.Part != nil:
		size += partSize(p.Outcome.Part)
	case p.EventBatch != nil:
		size += eventBatchSize(p.EventBatch)
	case p.Versions != nil:
		size += versionPageSize(p.Versions)
	case p.Lease != nil:
		size += leaseResponseSize(p.Lease)
	case p.Alarms != nil:
		size += elementOverheadBytes * len(p.Alarms.Raised)
	}
	return size
}

func txnResponseSize(t *kv.TxnResponse) int {
	size := elementOverheadBytes
	for i := range t.Results {
		size += resultSize(&t.Results[i])
	}
	return size
}

func resultSize(t *kv.Result) int {
	const overhead = 2 * elementOverheadBytes
	switch {
	case t.Range != nil:
		return overhead + keyValuesSize(t.Range.KVs)
	case t.Put != nil && t.Put.Prev != nil:
		return overhead + keyValueSize(t.Put.Prev)
	case t.Delete != nil:
		return overhead + keyValuesSize(t.Delete.Prev)
	case t.Txn != nil:
		return overhead + txnResponseSize(t.Txn)
	}
	return overhead
}

func keyValuesSize(kvs []kv.KeyValue) int {
	size := 0
	for i := range kvs {
		size += keyValueSize(&kvs[i])
	}
	return size
}

func keyValueSize(p *kv.KeyValue) int {
	return 2*elementOverheadBytes + len(p.Key) + len(p.Value)
}

func multiReadSize(q *MultiRead) int {
	const overhead = 2 * elementOverheadBytes
	size := 0
	for i := range q.Reads {
		size += overhead + rangeSize(&q.Reads[i])
	}
	return size
}

func multiReadResponseSize(p *MultiReadResponse) int {
	const overhead = 3 * elementOverheadBytes
	size := 0
	for i := range p.Results {
		part := &p.Results[i]
		size += overhead + len(part.Text) + keyValuesSize(part.Range.KVs)
	}
	return size
}

func prepareSize(q *Prepare) int {
	return multiReadSize(&q.MultiRead) + numbersSize(q.Leases) + locksSize(q.Locks) +
		valuesSize(q.Values)
}

func valuesSize(values []Value) (size int) {
	for i := range values {
		size += 2*elementOverheadBytes + len(values[i].Key) + len(values[i].Data)
	}
	return size
}

func locksSize(locks []Lock) (size int) {
	for i := range locks {
		size += elementOverheadBytes + len(locks[i].Start) + len(locks[i].End)
	}
	return size
}

func decideSize(q *Decide) int {
	size := len(q.Effect)
	for i := range q.Others {
		size += partSize(&q.Others[i])
	}
	return size
}

func partSize(p *Part) int { return elementOverheadBytes + len(p.Effect) }

func eventBatchSize(p *EventBatch) int {
	size := 0
	for i := range p.Events {
		e := &p.Events[i]
		size += elementOverheadBytes + keyValueSize(&e.KV)
		if e.Prev != nil {
			size += keyValueSize(e.Prev)
		}
	}
	return size
}

func leaseResponseSize(p *LeaseResponse) int {
	size := numbersSize(p.IDs) + numbersSize(p.Shards)
	for _, key := range p.Lease.Keys {
		size += elementOverheadBytes + len(key)
	}
	return size
}

func numbersSize[T number](list []T) int { return len(list) * binary.MaxVarintLen64 }

func pollEventsSize(q *PollEvents) int {
	size := len(q.Keys.Start) + len(q.Keys.End)
	for _, keys := range q.Needed {
		size += elementOverheadBytes + len(keys.Start) + len(keys.End)
	}
	return size
}
