package node

import (
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
)

const (
	// A snapshot leaves the reserve of the disk free, and a margin for what else is written: one
	// marginPart of the reserve, but at most one sparePart of the room. The planner spares more.
	marginPart = 4
	sparePart  = 10
	// The disk is looked at after each roomCheckBytes.
	roomCheckBytes = 1 << 20
	// noRoomPause is how long a shard's snapshots are refused after one did not fit, unless the
	// disk gets more room.
	noRoomPause = 5 * time.Minute
)

// snapshotRoom keeps snapshots from filling the disk, which would make the node fail. The size
// of a snapshot is known only at its end.
type snapshotRoom struct {
	// measure returns the free space and the reserve, both 0 without a file system.
	measure func() (freeBytes, reserveBytes int64)

	mu      sync.Mutex
	misfits map[kv.ShardID]misfit
}

// misfit is a snapshot that did not fit into freeBytes.
type misfit struct {
	at        time.Time
	freeBytes int64
}

func errNoRoom(shard kv.ShardID) error {
	return kv.Because(kv.ErrNoSpace, "the disk has no room for a copy of shard %d", uint32(shard))
}

// freeLeast returns how much space a snapshot has to leave free. On a disk that is full already,
// one that replaces a copy may take half of the rest, down to a margin: it may be how deletes
// arrive.
func freeLeast(free, reserve int64, replaces bool) int64 {
	if free < reserve && replaces {
		return max(free/2, reserve/marginPart)
	}
	return reserve + min(reserve/marginPart, max(free-reserve, 0)/sparePart)
}

// admit returns the pairs of a snapshot, which end with an error before they fill the disk. It
// refuses a snapshot if the last one has shown that it would not fit.
func (r *snapshotRoom) admit(
	shard kv.ShardID, replaces bool, pairs iter.Seq2[transport.Pair, error],
) (iter.Seq2[transport.Pair, error], error) {
	before, reserve := r.measure()
	r.mu.Lock()
	defer r.mu.Unlock()
	last, failed := r.misfits[shard]
	if failed && time.Since(last.at) < noRoomPause && before <= last.freeBytes+reserve/marginPart {
		return nil, errNoRoom(shard)
	}
	delete(r.misfits, shard)
	return func(yield func(transport.Pair, error) bool) {
		unchecked, least := roomCheckBytes, freeLeast(before, reserve, replaces)
		for p, err := range pairs {
			if unchecked += len(p.Key) + len(p.Value); err == nil && unchecked >= roomCheckBytes {
				unchecked, err = 0, r.check(shard, before, least)
			}
			if !yield(p, err) {
				return
			}
		}
	}, nil
}

// check returns an error if a snapshot has to end that began with so much free space.
func (r *snapshotRoom) check(shard kv.ShardID, before, least int64) error {
	if free, _ := r.measure(); free >= least {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.misfits == nil {
		r.misfits = map[kv.ShardID]misfit{}
	}
	r.misfits[shard] = misfit{at: time.Now(), freeBytes: before}
	return errNoRoom(shard)
}

// lacking returns the shards whose last snapshot has not fit lately, ascending.
func (r *snapshotRoom) lacking() (shards []kv.ShardID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for shard, m := range r.misfits {
		if time.Since(m.at) < noRoomPause {
			shards = append(shards, shard)
		}
	}
	slices.Sort(shards)
	return shards
}
