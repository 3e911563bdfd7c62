package node

import (
	"encoding/binary"
	"errors"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
)

// markRecovering records durably that the recovery of the chosen orphans has begun, and writes into
// last that it has ended. In between it appends entries that no leader has made. The former group
// may have others with the same term and index, so the node must not start as a member of that.
func (o *orphanage) markRecovering(e engine.Engine, last engine.Batch) error {
	b := e.NewBatch()
	for _, s := range o.Orphans {
		if !s.Chosen {
			continue
		}
		key := keyspace.NodeShardKey(keyspace.KindRecovering, s.ID)
		if err := errors.Join(b.Set(key, nil), last.Delete(key)); err != nil {
			return errors.Join(err, b.Close())
		}
	}
	return inOrder(b.Commit, e.Flush)
}

// refuseRecovering refuses a directory in which the recovery of a shard has begun and not ended.
func refuseRecovering(e engine.Reader, dir string) error {
	marks := kv.PrefixRange(keyspace.NodeKey(keyspace.KindRecovering))
	it, err := e.NewIter(marks.Start, marks.End)
	if err != nil {
		return err
	}
	if it.First() {
		err = kv.Invalid("data: the recovery of shard %d in %s was not finished; run miruvor "+
			"recover --lost again or, if the lost nodes are back, miruvor rebuild %[2]s",
			binary.BigEndian.Uint32(it.Key()[len(marks.Start):]), dir)
	}
	return errors.Join(err, it.Error(), it.Close())
}
