package replica

import (
	"encoding/binary"
	"fmt"
	"math"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// LeaseChange is a lease's new record, nil if the lease has ended.
type LeaseChange struct {
	ID     kv.LeaseID
	Record *keyspace.LeaseRecord
}

// LeaseRecords has the records of leases, in the system shard. Its leader reads them at
// the start of its term, and proposes their changes.
type LeaseRecords struct {
	noops
	*group
	// batch is the last applied batch of this leader's term, 0 for none.
	batch uint64
}

// stepDown resets the batch: in each term, batches are numbered from 1.
func (l *LeaseRecords) stepDown(*Output) { l.batch = 0 }

// Propose proposes a batch of records in the system shard, and reports whether
// Raft took it. Batch returns its number once it is applied. Batches of a term are
// numbered from 1.
func (l *LeaseRecords) Propose(batch uint64, changes []LeaseChange) bool {
	return l.proposeEntry(appendLeases(nil, batch, changes))
}

// Batch returns the last applied batch of this leader's term, 0 for none.
func (l *LeaseRecords) Batch() uint64 { return l.batch }

// Visit visits the applied records, ordered by ID.
func (l *LeaseRecords) Visit(visit func(kv.LeaseID, *keyspace.LeaseRecord)) error {
	_, err := l.someLeases(keyspace.LeaseRecordKind(l.cfg.Shard), 0, math.MaxInt, parsing(visit))
	return err
}

// VisitParts is Visit from a lease on, for some parts that take a few milliseconds each. It
// returns the next lease, 0 after the last.
func (l *LeaseRecords) VisitParts(
	from kv.LeaseID, parts int, visit func(kv.LeaseID, *keyspace.LeaseRecord),
) (next kv.LeaseID, err error) {
	count := parts * max(1, l.cfg.Bounds.PartKeysMax/4)
	return l.someLeases(keyspace.LeaseRecordKind(l.cfg.Shard), from, count, parsing(visit))
}

func parsing(visit func(kv.LeaseID, *keyspace.LeaseRecord)) func(kv.LeaseID, []byte) error {
	return func(id kv.LeaseID, value []byte) error {
		rec, err := keyspace.ParseLeaseRecord(value)
		if err == nil {
			visit(id, &rec)
		}
		return err
	}
}

func appendLeases(buf []byte, batch uint64, changes []LeaseChange) []byte {
	buf = binary.AppendUvarint(append(buf, kindLeases), batch)
	var record []byte
	for _, c := range changes {
		record = record[:0]
		if c.Record != nil {
			record = keyspace.AppendLeaseRecord(record, *c.Record)
		}
		buf = binary.AppendUvarint(buf, uint64(c.ID))
		buf = binary.AppendUvarint(buf, uint64(len(record)))
		buf = append(buf, record...)
	}
	return buf
}

// decodeLeases decodes a batch from appendLeases. Records stay encoded; an empty one
// means that the lease has ended.
func decodeLeases(body []byte, visit func(id kv.LeaseID, record []byte) error) (
	batch uint64, err error,
) {
	batch, n := binary.Uvarint(body)
	if n <= 0 {
		return 0, fmt.Errorf("%w: log entry: batch of leases", kv.ErrCorrupt)
	}
	for body = body[n:]; len(body) > 0; {
		id, n := binary.Uvarint(body)
		if n <= 0 {
			return 0, fmt.Errorf("%w: log entry: lease", kv.ErrCorrupt)
		}
		size, m := binary.Uvarint(body[n:])
		if m <= 0 || size > uint64(len(body)-n-m) {
			return 0, fmt.Errorf("%w: log entry: record of lease %d", kv.ErrCorrupt, id)
		}
		record := body[n+m:][:size]
		if err := visit(kv.LeaseID(id), record); err != nil {
			return 0, err
		}
		body = body[n+m+int(size):]
	}
	return batch, nil
}

func (l *LeaseRecords) apply(b engine.Batch, e *raftpb.Entry, body []byte) error {
	batch, err := decodeLeases(body, func(id kv.LeaseID, record []byte) error {
		key := keyspace.LeaseRecordKey(nil, l.cfg.Shard, id)
		if len(record) == 0 {
			return b.Delete(key)
		}
		if _, err := keyspace.ParseLeaseRecord(record); err != nil {
			return err
		}
		return b.Set(key, record)
	})
	if err == nil && l.role.leader && e.GetTerm() == l.role.term {
		l.batch = batch
	}
	return err
}
