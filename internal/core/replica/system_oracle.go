package replica

import (
	"encoding/binary"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"go.etcd.io/raft/v3/raftpb"
)

// OracleMark is the revision up to which the oracle may assign revisions, in the system
// shard. A new oracle starts above it.
type OracleMark struct {
	noops
	*group
	mark kv.Revision
}

// Propose proposes a mark, and reports whether Raft took it. Current returns it once it is
// applied.
func (o *OracleMark) Propose(mark kv.Revision) bool {
	return o.proposeEntry(appendMark(nil, mark))
}

// Current returns the mark as of the last applied entry.
func (o *OracleMark) Current() kv.Revision { return o.mark }

func (o *OracleMark) load() (err error) {
	o.mark, err = loadRevision(o.cfg.Engine, o.cfg.Shard, keyspace.KindOracle)
	return err
}

func (o *OracleMark) apply(b engine.Batch, e *raftpb.Entry, body []byte) error {
	mark, err := decodeMark(body)
	if err != nil {
		return err
	}
	return o.put(b, e, mark)
}

// put stores a mark, as of an entry.
func (o *OracleMark) put(b engine.Batch, e *raftpb.Entry, mark kv.Revision) error {
	o.mark = mark
	return putApplied(b, o.cfg.Shard, keyspace.KindOracle, keyspace.Applied{
		Index: e.GetIndex(), Term: e.GetTerm(), Revision: mark,
	})
}

func appendMark(buf []byte, mark kv.Revision) []byte {
	return binary.AppendUvarint(append(buf, kindMark), uint64(mark))
}

func decodeMark(body []byte) (kv.Revision, error) {
	mark, n := binary.Uvarint(body)
	if n != len(body) || n <= 0 || mark > uint64(kv.RevisionMax) {
		return 0, fmt.Errorf("%w: log entry: oracle mark", kv.ErrCorrupt)
	}
	return kv.Revision(mark), nil
}
