package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Quarantine takes a replica that differs out of service, until the leader has replaced it:
//
//	quarantined ──AsideJob──> set aside ──the leader's data is verified──> removed, added anew
//
// It serves no request, sends no snapshot and does not campaign. It still votes and saves entries,
// so the shard keeps its quorum. Until its data is set aside, nothing deletes or replaces it.
type Quarantine struct {
	noops
	*group
	members *Members
	on      bool
	// saving means that an AsideJob runs. After a failure the next begins at retryAt.
	saving, setAside bool
	retryAt          wire.Instant

	// followers has this leader's quarantined ones, with true for those that are set aside.
	followers map[kv.ReplicaID]bool
	// verified means that a majority has since confirmed all of this leader's data. Otherwise a
	// rebuild could copy a second fault, and so give it a majority.
	verified bool
}

// AsideJob is a replica to save outside of the engine. The caller flushes the engine first, so that
// a replica that is set aside never serves again. Then it closes View, and calls SetAside. After a
// restart the job comes again.
type AsideJob struct {
	Shard   kv.ShardID
	Replica kv.ReplicaID
	Keys    kv.Range
	Applied keyspace.Applied
	View    engine.Snapshot
}

// asideRetry is the time between two tries to set a replica aside.
const asideRetry = 10 * timing.Commit

// On reports whether the replica is quarantined.
func (q *Quarantine) On() bool { return q.on }

// keepsData reports whether the replica's data must stay as it has no copy yet.
func (q *Quarantine) keepsData() bool { return q.on && !q.setAside }

func quarantineKey(shard kv.ShardID) []byte {
	return keyspace.NodeShardKey(keyspace.KindQuarantined, shard)
}

// quarantineMark names the replica: an earlier release may replace it, and leave the mark.
func quarantineMark(id kv.ReplicaID) []byte { return binary.AppendUvarint(nil, uint64(id)) }

func isQuarantined(e engine.Reader, shard kv.ShardID, id kv.ReplicaID) (bool, error) {
	mark, err := e.Get(quarantineKey(shard))
	if errors.Is(err, engine.ErrNotFound) {
		return false, nil
	}
	return bytes.Equal(mark, quarantineMark(id)), err
}

func (q *Quarantine) load() (err error) {
	q.on, err = isQuarantined(q.cfg.Engine, q.cfg.Shard, q.id)
	return err
}

// passTo quarantines the child of a split too, whose replica has the same ID.
func (q *Quarantine) passTo(b engine.Batch, child kv.ShardID) error {
	if !q.on {
		return nil
	}
	return b.Set(quarantineKey(child), quarantineMark(q.id))
}

// takeFrom quarantines this replica if it takes the keys of one that is.
func (q *Quarantine) takeFrom(source *placement.Descriptor) error {
	own, _ := source.On(q.cfg.Node)
	on, err := isQuarantined(q.cfg.Engine, source.Shard, own.ID)
	if on {
		q.begin()
	}
	return err
}

func (q *Quarantine) begin() {
	if q.on {
		return
	}
	q.log.Error("this replica differs from the majority, and stops serving",
		"index", q.state.applied.Index)
	b := q.cfg.Engine.NewBatch()
	err := errors.Join(b.Set(quarantineKey(q.cfg.Shard), quarantineMark(q.id)), b.Commit())
	if err != nil {
		q.broken(q.state.applied.Index, "quarantine: %v", err)
	}
	q.on = true
}

// errOutOfOrder means that an entry does not continue the applied revisions.
var errOutOfOrder = errors.New("revisions are out of order")

// absorbs reports whether the replica may skip an entry that it can't apply, and quarantines it
// then. A follower that returns to a reverted majority gets the rest of another history, which
// Raft accepts if both went on in the same term.
func (q *Quarantine) absorbs(err error) bool {
	if !errors.Is(err, errOutOfOrder) || q.role.leader || !q.members.Joining() ||
		q.state.desc.Voters() < 3 && !q.on || q.cfg.Comparing.Interval == 0 {
		return false
	}
	q.begin()
	return true
}

func (q *Quarantine) pending() bool { return q.HasWork() }

// HasWork reports whether the replica must be ticked, to be replaced or to replace another.
func (q *Quarantine) HasWork() bool {
	return q.on || len(q.followers) > 0 &&
		slices.ContainsFunc(q.state.desc.Replicas, q.mayRemove)
}

func (q *Quarantine) stepDown(*Output) { q.followers, q.verified = nil, false }

func (q *Quarantine) tick(now wire.Instant, out *Output) {
	if q.on {
		q.members.reads.refuseAll(out)
		q.members.Handover(now)
	}
	if q.keepsData() && !q.saving && now >= q.retryAt {
		q.saving = true
		out.Asides = append(out.Asides, AsideJob{
			Shard: q.cfg.Shard, Replica: q.id, Keys: q.state.desc.Range(),
			Applied: q.state.applied, View: q.shared.NewSnapshot(),
		})
	}
}

// SetAside ends a job. ok means that the copy is whole and durable.
func (q *Quarantine) SetAside(now wire.Instant, job *AsideJob, ok bool) {
	if job.Replica == q.id {
		q.saving, q.setAside, q.retryAt = false, ok, now+q.timeout(asideRetry)
	}
}

// note records a quarantined follower, and reports whether that is news.
func (q *Quarantine) note(id kv.ReplicaID, setAside bool) (news bool) {
	if q.followers == nil {
		q.followers = map[kv.ReplicaID]bool{}
	}
	news = !q.has(id)
	q.followers[id], q.verified = setAside, q.verified && !news
	return news
}

func (q *Quarantine) has(id kv.ReplicaID) bool {
	_, ok := q.followers[id]
	return ok
}

// mayRemove reports whether this leader should replace a follower now. The last one must have its
// vote back first.
func (q *Quarantine) mayRemove(rep placement.Replica) bool {
	d := &q.state.desc
	return q.followers[rep.ID] && q.verified && !q.on &&
		(rep.Learner || d.Voters() >= len(d.Nodes))
}
