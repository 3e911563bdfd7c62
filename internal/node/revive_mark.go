package node

import (
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// markRecovering records durably that the recovery of the chosen orphans that assign revisions has
// begun, and writes into last that it has ended. In between these get entries that no leader has
// made. The former group may have others with the same term and index, so the node must not start
// as a member of that.
func (o *orphanage) markRecovering(e engine.Engine, last engine.Batch) error {
	b := e.NewBatch()
	for _, s := range o.Orphans {
		if !s.Chosen {
			continue
		}
		d, _, err := replica.Stored(e, s.ID)
		if err == nil && (s.ID == kv.SystemShard || replica.HasOwnRevisions(&d)) {
			key := keyspace.NodeShardKey(keyspace.KindRecovering, s.ID)
			err = errors.Join(b.Set(key, nil), last.Delete(key))
		}
		if err != nil {
			return errors.Join(err, b.Close())
		}
	}
	return inOrder(b.Commit, e.Flush)
}

// refuseRecovering refuses a directory in which the recovery of a shard has begun and not ended,
// unless that is a chosen one of orphans.
func refuseRecovering(e engine.Reader, dir string, orphans ...Orphan) error {
	unfinished, err := recovery.Unfinished(e)
	if slices.Contains(unfinished, member.AllShards) {
		return kv.Invalid("data: the recovery of %s was not finished; run miruvor recover apply "+
			"again", dir)
	}
	for _, id := range unfinished {
		if !slices.ContainsFunc(orphans, func(s Orphan) bool { return s.ID == id && s.Chosen }) {
			return kv.Invalid("data: the recovery of shard %d in %s was not finished; run miruvor "+
				"recover again, with the same --lost and --shard. If the lost nodes are back, or "+
				"another node has recovered that shard, run miruvor rebuild %[2]s instead",
				uint32(id), dir)
		}
	}
	return err
}
