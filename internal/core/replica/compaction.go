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

// Compaction raises the shard's compaction floor through the log. The system shard's
// floor is the cluster's; its leader then raises the floors of the data shards.
type Compaction struct {
	*group
	locks  *locks
	reads  *reads
	splits *Splits
	// proposed is the highest floor proposed in this term.
	proposed kv.Revision
	// waiting are the requests whose floor is not applied yet.
	waiting []floorWait
	sweep   sweep
}

type floorWait struct {
	from  Origin
	rev   kv.Revision
	since wire.Instant
}

// floorAsksMax bounds the waiting requests. Only the system shard's leader sends them.
const floorAsksMax = 64

// Proposed returns the highest floor proposed in this term, 0 for none.
func (c *Compaction) Proposed() kv.Revision { return c.proposed }

// Propose proposes a compaction floor, unless one as high is proposed already. It
// reports whether Raft took it. Compacted returns it once it is applied.
func (c *Compaction) Propose(rev kv.Revision) bool {
	if rev <= c.proposed {
		return true
	}
	if !c.proposeEntry(appendFloor(nil, rev)) {
		return false
	}
	c.proposed = rev
	return true
}

// submit raises the floor of a data shard. The system shard has checked the
// revision.
func (c *Compaction) submit(now wire.Instant, from Origin, rev kv.Revision, out *Output) {
	switch {
	case rev > kv.RevisionMax:
		c.fail(from, kv.Invalid("compaction floor: %d, the limit is %d", int64(rev),
			int64(kv.RevisionMax)), out)
	case rev <= c.state.compacted:
		c.answerFloor(from, out)
	case len(c.waiting) >= floorAsksMax:
		c.fail(from, kv.ErrTooManyRequests, out)
	case !c.Propose(rev):
		c.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
	default:
		c.waiting = append(c.waiting, floorWait{from, rev, now})
	}
}

// answerFloor confirms the floor, unless the system shard does not know yet of a split,
// and so will not send the floor to the child.
func (c *Compaction) answerFloor(to Origin, out *Output) {
	if c.splits.isUnknown() {
		c.answer(to, &wire.Response{Code: wire.CodeRetry}, out)
		return
	}
	c.answer(to, &wire.Response{MaintenanceResponse: wire.MaintenanceResponse{
		Compacted: &wire.Compacted{Floor: c.state.compacted},
	}}, out)
}

// committed answers the requests whose floor is applied.
func (c *Compaction) committed(_ wire.Instant, out *Output) {
	c.filter(func(a floorWait) bool {
		if a.rev <= c.state.compacted {
			c.answerFloor(a.from, out)
		}
		return a.rev > c.state.compacted
	})
}

func (c *Compaction) pending() bool { return len(c.waiting) > 0 || c.isFreeing() }

// isFreeing is true until everything below the floor is swept, and a tenant's size shows that.
func (c *Compaction) isFreeing() bool {
	return c.sweep.busy || c.sweep.floor < c.state.compacted || c.size.IsMeasuring()
}

// freesSoon is isFreeing, unless the sweep waits for a read in pages, which may take minutes.
func (c *Compaction) freesSoon() bool {
	return c.isFreeing() && c.sweep.holds.lowest() >= c.state.compacted
}

// tick ends old holds, and refuses the requests that have waited for too long.
func (c *Compaction) tick(now wire.Instant, out *Output) {
	c.sweep.holds.expire(now)
	c.filter(func(a floorWait) bool {
		late := c.timedOut(now, a.since)
		if late {
			c.fail(a.from, kv.ErrTimeout, out)
		}
		return !late
	})
}

// stepDown answers that this replica does not lead. Raising a floor twice does no
// harm.
func (c *Compaction) stepDown(out *Output) {
	c.proposed = 0
	c.filter(func(a floorWait) bool {
		c.refuse(a.from, out)
		return false
	})
}

// filter keeps the requests for which waits is true.
func (c *Compaction) filter(waits func(floorWait) bool) {
	list := c.waiting
	c.waiting = nil
	for _, a := range list {
		if waits(a) {
			c.waiting = append(c.waiting, a)
		}
	}
}

// apply raises the floor. It never falls.
func (c *Compaction) apply(b engine.Batch, e *raftpb.Entry, body []byte) error {
	rev, err := decodeFloor(body)
	if err != nil || rev <= c.state.compacted {
		return err
	}
	if c.mode.Mode.Replays() && c.cfg.Shard != kv.SystemShard && rev > c.state.applied.Revision {
		c.proposed = 0
		return nil // it is from before the shard was emptied
	}
	c.state.compacted = rev
	return putApplied(b, c.cfg.Shard, keyspace.KindCompacted, keyspace.Applied{
		Index: e.GetIndex(), Term: e.GetTerm(), Revision: rev,
	})
}

func appendFloor(buf []byte, rev kv.Revision) []byte {
	return binary.AppendUvarint(append(buf, kindFloor), uint64(rev))
}

func decodeFloor(body []byte) (kv.Revision, error) {
	rev, n := binary.Uvarint(body)
	if n != len(body) || n <= 0 || rev > uint64(kv.RevisionMax) {
		return 0, fmt.Errorf("%w: log entry: compaction floor", kv.ErrCorrupt)
	}
	return kv.Revision(rev), nil
}
