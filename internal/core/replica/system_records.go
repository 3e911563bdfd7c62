package replica

import (
	"encoding/binary"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// records has the records of the cluster, in the system shard, and the requests to replace
// one.
type records struct {
	entryWaits
	reads *reads
	// stored has the records as of the last applied entry.
	stored map[kv.RecordName]kv.Record
}

// recordWaitsMax is far more than operators change at a time.
const recordWaitsMax = 64

// Record returns a record as of the last applied entry. Its data must not be changed.
func (r *Replica) Record(name kv.RecordName) kv.Record { return r.records.stored[name] }

// load reads the records from the engine.
func (s *records) load() error {
	s.stored = map[kv.RecordName]kv.Record{}
	return s.eachRecord(keyspace.KindRecord, func(suffix, value []byte) error {
		r, err := keyspace.ParseRecord(value)
		if err == nil && len(suffix) == 1 {
			s.stored[kv.RecordName(suffix[0])] = r
		}
		return err
	})
}

// submit returns a record, or proposes to replace it. Before the first replacement, all
// nodes must have reported that they can apply the entry.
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
		if r.Version == req.Version {
			r.Data = nil
		}
		s.reads.confirm(now, from, recordResponse(r), out)
	case len(s.waiting) >= recordWaitsMax:
		s.fail(from, kv.ErrTooManyRequests, out)
	default:
		s.propose(now, from, func(seq uint64) []byte {
			return appendRecordChange(nil, seq, req)
		}, out)
	}
}

func recordResponse(r kv.Record) *wire.Response {
	return &wire.Response{MaintenanceResponse: wire.MaintenanceResponse{Record: &r}}
}

// apply replaces a record, unless its version has changed since the proposal.
func (s *records) apply(b engine.Batch, e *raftpb.Entry, body []byte) error {
	seq, req, err := decodeRecordChange(body)
	if err != nil {
		return err
	}
	resp := &wire.Response{Code: wire.CodeConflict}
	if s.stored[req.Name].Version == req.Version {
		r := kv.Record{Version: e.GetIndex(), Data: req.Data}
		s.stored[req.Name] = r
		key := keyspace.MetaKey(nil, s.cfg.Shard, keyspace.KindRecord, byte(req.Name))
		err = b.Set(key, keyspace.AppendRecord(nil, r))
		resp = recordResponse(kv.Record{Version: r.Version})
	}
	s.respond(e, seq, resp)
	return err
}

func appendRecordChange(buf []byte, seq uint64, req *wire.RecordRequest) []byte {
	buf = binary.AppendUvarint(append(buf, kindRecord), seq)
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
