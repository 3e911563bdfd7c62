package replica

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// records has the records of the cluster, in the system shard, and the requests to change
// one.
type records struct {
	entryWaits
	reads      *reads
	clusterMap *ClusterMap
	// stored has the records as of the last applied entry.
	stored map[kv.RecordName]storedRecord
}

// storedRecord is a record with its tails. Its data grows in place, so it is handed out clipped.
type storedRecord struct {
	kv.Record
	// earlier has the versions that were appended to since the last replacement, in order.
	earlier []recordEnd
}

// recordEnd is the length that a record had at a version.
type recordEnd struct {
	version uint64
	bytes   int
}

func (r storedRecord) with(tail kv.Record) storedRecord {
	r.earlier = append(r.earlier, recordEnd{r.Version, len(r.Data)})
	r.Version, r.Data = tail.Version, append(r.Data, tail.Data...)
	return r
}

// since returns the record for a reader that knows a version, or 0.
func (r storedRecord) since(known uint64) kv.Record {
	i, isTail := slices.BinarySearchFunc(r.earlier, known, func(e recordEnd, version uint64) int {
		return cmp.Compare(e.version, version)
	})
	switch {
	case known == r.Version:
		r.Data = nil
	case isTail:
		r.Data = r.Data[r.earlier[i].bytes:]
	}
	return kv.Record{Version: r.Version, Data: slices.Clip(r.Data), IsTail: isTail}
}

// recordWaitsMax is far more than operators change at a time.
const recordWaitsMax = 64

// Record returns a record as of the last applied entry. Its data must not be changed.
func (r *Replica) Record(name kv.RecordName) kv.Record { return r.records.stored[name].since(0) }

// load reads the records from the engine.
func (s *records) load() error {
	s.stored = map[kv.RecordName]storedRecord{}
	return s.eachRecord(keyspace.KindRecord, func(suffix, value []byte) error {
		r, err := keyspace.ParseRecord(value)
		switch {
		case err != nil:
		case len(suffix) == 1:
			s.stored[kv.RecordName(suffix[0])] = storedRecord{Record: r}
		case len(suffix) > 1:
			s.stored[kv.RecordName(suffix[0])] = s.stored[kv.RecordName(suffix[0])].with(r)
		}
		return err
	})
}

// submit returns a record, or proposes to change it.
func (s *records) submit(now wire.Instant, from Origin, req *wire.RecordRequest, out *Output) {
	r := s.stored[req.Name]
	switch {
	case !s.cfg.Shard.IsSystem():
		s.fail(from, kv.Invalid("record: shard %v has none", s.cfg.Shard), out)
	case len(req.Data) > kv.RecordBytesMax:
		s.fail(from, kv.ErrTooLarge, out)
	case !s.canServe():
		s.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
	case !req.Replace:
		s.reads.confirm(now, from, recordResponse(r.since(req.Version)), out)
	case req.Append && (req.Version == 0 || !s.mayAppend()):
		s.fail(from, kv.Invalid("record: %d can't be appended to", req.Name), out)
	case req.Append && req.Version == r.Version && len(r.Data)+len(req.Data) > kv.RecordBytesMax:
		s.fail(from, kv.ErrTooLarge, out)
	case len(s.waiting) >= recordWaitsMax:
		s.fail(from, kv.ErrTooManyRequests, out)
	default:
		s.propose(now, from, func(seq uint64) []byte {
			return appendRecordChange(nil, seq, req)
		}, out)
	}
}

// mayAppend reports whether the map bars the releases that don't know tails.
func (s *records) mayAppend() bool {
	return s.cfg.Shard == kv.SystemShard &&
		s.clusterMap.stored.System.Format >= feature.FormatAppends
}

func recordResponse(r kv.Record) *wire.Response {
	return &wire.Response{MaintenanceResponse: wire.MaintenanceResponse{Record: &r}}
}

// apply changes a record, unless its version has changed since the proposal.
func (s *records) apply(b engine.Batch, e *raftpb.Entry, body []byte) error {
	seq, req, err := decodeRecordChange(body)
	if err != nil {
		return err
	}
	resp := &wire.Response{Code: wire.CodeConflict}
	if s.stored[req.Name].Version == req.Version {
		isTail := e.GetData()[0] == kindRecordTail
		r := kv.Record{Version: e.GetIndex(), Data: req.Data, IsTail: isTail}
		err = s.put(b, req.Name, r)
		resp = recordResponse(kv.Record{Version: r.Version})
	}
	s.respond(e, seq, resp)
	return err
}

// put stores a record, or a tail of it.
func (s *records) put(b engine.Batch, name kv.RecordName, r kv.Record) error {
	old, keys := s.stored[name], keyspace.RecordSpan(s.cfg.Shard, name)
	if r.IsTail {
		s.stored[name] = old.with(r)
		return b.Set(keyspace.RecordTailKey(s.cfg.Shard, name, r.Version),
			keyspace.AppendRecord(nil, r))
	}
	s.stored[name] = storedRecord{Record: r}
	if len(old.earlier) > 0 {
		first := keyspace.RecordTailKey(s.cfg.Shard, name, 0)
		if err := b.DeleteRange(first, keys.End); err != nil {
			return err
		}
	}
	return b.Set(keys.Start, keyspace.AppendRecord(nil, r))
}

func appendRecordChange(buf []byte, seq uint64, req *wire.RecordRequest) []byte {
	kind := byte(kindRecord)
	if req.Append {
		kind = kindRecordTail
	}
	buf = binary.AppendUvarint(append(buf, kind), seq)
	buf = binary.AppendUvarint(buf, uint64(req.Name))
	buf = binary.AppendUvarint(buf, req.Version)
	return append(buf, req.Data...)
}

// decodeRecordChange decodes an entry from appendRecordChange. The data is a copy.
func decodeRecordChange(body []byte) (seq uint64, req wire.RecordRequest, err error) {
	in := recordReader{rest: body}
	seq = in.number()
	name := in.number()
	req = wire.RecordRequest{
		Name: kv.RecordName(name), Version: in.number(), Replace: true,
		Data: append([]byte(nil), in.rest...),
	}
	in.rest = nil
	if err = in.end("record of the cluster"); err == nil && name != uint64(req.Name) {
		err = fmt.Errorf("%w: log entry: record %d", kv.ErrCorrupt, name)
	}
	return seq, req, err
}
