package recovery

import (
	"bytes"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

func suspendedKey() []byte { return keyspace.NodeKey(keyspace.KindSuspended) }

func systemApplied(e engine.Reader) ([]byte, error) {
	return e.Get(keyspace.MetaKey(nil, kv.SystemShard, keyspace.KindApplied))
}

// Suspend writes into b that a revived replica of the system shard must not run before Resume. The
// mark is void once the replica has changed: by a plan, or under a release that ignores it.
func Suspend(b engine.Batch, e engine.Reader) error {
	applied, err := systemApplied(e)
	return errors.Join(err, b.Set(suspendedKey(), applied))
}

// IsSuspended reports whether an engine waits for Resume.
func IsSuspended(e engine.Reader) (bool, error) {
	var applied []byte
	mark, err := e.Get(suspendedKey())
	if err == nil {
		applied, err = systemApplied(e)
	}
	if errors.Is(err, engine.ErrNotFound) {
		return false, nil
	}
	return bytes.Equal(mark, applied), err
}

// ResumedMap returns the map with which a suspended node goes on, and its Warnings. newest is the
// newest that any survivor has. The result is newer than all lost maps, and so passes their fences.
func ResumedMap(r *Report, newest *placement.Map) (placement.Map, []string, error) {
	newest = r.NewerMap(newest)
	var fence uint64
	for _, rep := range r.Replicas {
		fence = max(fence, rep.Fence)
		if !fitsMap(&rep, newest) {
			return *newest, nil, kv.Invalid("this copy of shard %d and the newest map differ by a "+
				"split or a merge; use a plan, as miruvor recover --help describes",
				uint32(rep.Shard))
		}
	}
	skipped := *newest
	skipped.System.Epoch += idsSkipped
	next, err := tenancy.Recover()(&skipped)
	return next, Warnings(newest, fence), err
}

// fitsMap reports whether a replica and a map will agree on its range. A recovered replica learns
// of no split or merge that it has missed.
func fitsMap(r *replica.Replayed, m *placement.Map) bool {
	s := m.Shard(r.Shard)
	isBehind := s != nil && !r.Shard.IsSystem() && r.Voters() == 1 && s.Epoch > r.RangeEpoch
	return !isBehind && !m.HasMissed(&r.Descriptor)
}

// CheckSurvivor returns kv.ErrInvalid if another survivor may have recovered a shard whose split or
// merge its own map lacks. Only the node that compares the maps can tell.
func CheckSurvivor(theirs, newest *placement.Map, isLost func(kv.NodeID) bool) error {
	for _, s := range theirs.Shards {
		left := slices.DeleteFunc(slices.Clone(s.Nodes), isLost)
		now := newest.Shard(s.ID)
		if len(left) > 0 && len(left) <= len(s.Nodes)/2 && (now == nil || now.Epoch > s.Epoch) {
			return kv.Invalid("another survivor has missed a split or a merge of shard %d; use a "+
				"plan, as miruvor recover --help describes", uint32(s.ID))
		}
	}
	return nil
}

// Resume durably gives the system shard the result of ResumedMap. The maps in its log are older,
// and have no effect any more. It is safe to repeat after a crash.
func Resume(e engine.Engine, log *raftlog.Log, m *placement.Map, floor kv.Revision) error {
	mark, err := replica.LastAssigned(e, log.Group(kv.SystemShard))
	if above := m.System.Above; err == nil && above > mark {
		err = errors.Join(replica.AppendOracleMark(log, Skip(above, floor)), log.Sync())
	}
	b := e.NewBatch()
	return flushUnless(e, b, err, placement.ReplaceMap(b, *m), b.Delete(suspendedKey()))
}
