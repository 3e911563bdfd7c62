package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// following changes the shard's mode, and replays the revisions of another cluster (decision 46).
// The system shard has the cluster's mode. A shard that numbers itself gets it from there.
// A tenant's shard is both, so a mode takes effect when it is set.
type following struct {
	entryWaits
	reads      *reads
	locks      *locks
	feed       *eventFeed
	closing    *Closing
	compaction *Compaction
	leases     *leaseIndex
	clusterMap *ClusterMap
	awaiting   []revisionWait
	// stale means that the uncommitted batch has changes that the derived state and the event
	// buffer have not seen.
	stale bool
}

// modeRecord is a shard's stored mode.
type modeRecord struct {
	wire.ModeState
	// emptiedAt is the index of the last entry that deleted all keys, and set the revision back.
	emptiedAt uint64
	// partial means that the engine has a part of the next revision.
	partial bool
}

type revisionWait struct {
	from  Origin
	since wire.Instant
	req   *wire.Follow
}

// followWaitsMax is far more than nodes send at a time.
const followWaitsMax = 256

// Mode returns the shard's mode as of the last applied entry.
func (g *group) Mode() wire.ModeState { return g.mode.ModeState }

// isIncomplete reports whether the shard is being replaced by a snapshot, from its leader or from
// another cluster. Its history has gaps meanwhile.
func (g *group) isIncomplete() bool {
	return g.role.installing > 0 || g.mode.Mode == wire.ModeCopying
}

// IsCopying reports, from a shard's stored mode, whether it has only the beginning of another
// cluster's snapshot. Versions may lack their predecessors then.
func IsCopying(stored []byte) (bool, error) {
	m, err := decodeMode(stored)
	return m.Mode == wire.ModeCopying, err
}

func (f *following) load() (err error) {
	f.mode, err = loadMode(f.cfg.Engine, f.cfg.Shard)
	f.forgetRevisions()
	return err
}

// forgetRevisions drops the closed revision if the shard was emptied since it was set.
func (f *following) forgetRevisions() {
	if f.closed.since != f.mode.emptiedAt {
		f.closed, f.closing.allocatedMax = closedTracker{since: f.mode.emptiedAt}, 0
		f.compaction.proposed = 0
		f.compaction.sweep.restart(f.state.compacted)
	}
}

func (f *following) submit(now wire.Instant, from Origin, req *wire.Follow, out *Output) {
	switch {
	case req.Op == wire.FollowAwaitEpoch, req.Op == wire.FollowAwait && f.role.leader:
		f.await(revisionWait{from, now, req}, out)
	case !f.role.leader:
		f.refuse(from, out)
	case !f.canServe():
		f.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
	case req.Op == wire.FollowGetStaged:
		f.getStaged(now, from, req, out)
	case !f.accepts(req):
		f.reads.confirm(now, from, f.response(req), out)
	case len(f.waiting) >= followWaitsMax:
		f.fail(from, kv.ErrTooManyRequests, out)
	case req.Mode.Replays() && len(f.locks.order) > 0: // of a transaction that met the fence
		f.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
	default:
		entry, err := f.evaluate(*req)
		if err != nil {
			f.fail(from, err, out)
			return
		}
		f.propose(now, from, func(seq uint64) []byte { return appendFollow(seq, &entry) }, out)
	}
}

// accepts reports whether a request changes the shard. It is asked again when the entry is applied.
func (f *following) accepts(req *wire.Follow) bool {
	hasKeys := f.cfg.Shard != kv.SystemShard
	switch req.Op {
	case wire.FollowSet:
		return f.cfg.Shard.IsSystem() && req.Epoch == f.mode.Epoch+1
	case wire.FollowPush:
		return !f.cfg.Shard.IsSystem() && req.Epoch > f.mode.Epoch
	case wire.FollowStage:
		return req.Epoch == f.mode.Epoch
	case wire.FollowReplay:
		return hasKeys && f.mode.Mode.Replays() && req.Epoch == f.mode.Epoch &&
			req.After == f.state.applied.Revision
	}
	return false
}

// evaluate returns what goes into the log for a request.
func (f *following) evaluate(req wire.Follow) (_ wire.Follow, err error) {
	switch {
	case req.Op == wire.FollowReplay:
		req.Changes, err = f.link(&req)
	case (req.Mode.Replays() || req.Op == wire.FollowStage) && !f.hasOneShard():
		err = kv.Invalid("only a cluster that never had several shards can follow; start it " +
			"with empty data directories and one shard")
	}
	return req, err
}

func (f *following) hasOneShard() bool {
	if m := f.clusterMap.Current(); m != nil {
		return m.Oracle() != kv.SystemShard && m.Shards[0].Split == nil
	}
	return HasOwnRevisions(&f.state.desc) && f.state.desc.Split == nil
}

// response has the mode's data, which may be long, only for a sender that asks for it and lacks it.
func (f *following) response(to *wire.Follow) *wire.Response {
	mode := f.mode.ModeState
	if to.Op != wire.FollowSet && (to.Op != wire.FollowGet || to.Epoch == mode.Epoch) {
		mode.Data = nil
	}
	return &wire.Response{MaintenanceResponse: wire.MaintenanceResponse{
		Followed: &wire.Followed{
			ModeState: mode, Revision: f.state.applied.Revision, Partial: f.mode.partial,
		},
	}}
}

// await answers a request if the shard has what it waits for, and else keeps it.
func (f *following) await(w revisionWait, out *Output) {
	switch {
	case f.mode.Epoch >= w.req.Epoch &&
		(f.state.applied.Revision >= w.req.Through || !f.mode.Mode.Replays()):
		f.answer(w.from, f.response(w.req), out)
	case len(f.awaiting) >= f.cfg.Bounds.QueueMax:
		f.fail(w.from, kv.ErrTooManyRequests, out)
	default:
		f.awaiting = append(f.awaiting, w)
	}
}

func (f *following) apply(b engine.Batch, e *raftpb.Entry, body []byte) error {
	seq, req, err := decodeFollow(body)
	switch {
	case err != nil || !f.accepts(&req):
	case req.Op == wire.FollowReplay:
		err = f.replay(b, &req)
	case req.Op == wire.FollowStage:
		err = b.Set(f.stagedKey(req.Part), req.Data)
	default:
		err = f.setMode(b, e, req.ModeState)
	}
	f.respond(e, seq, f.response(&req))
	return err
}

func (f *following) setMode(b engine.Batch, e *raftpb.Entry, next wire.ModeState) (err error) {
	if next.Mode.Replays() && !f.mode.Mode.Replays() && f.cfg.Shard != kv.SystemShard {
		// From now on, leases end without this shard hearing of it.
		states := keyspace.LeaseMetaSpan(f.cfg.Shard)
		err, f.stale = b.DeleteRange(states.Start, states.End), true
	}
	if next.Mode == wire.ModeCopying {
		err = errors.Join(err, f.empty(b, e))
	}
	f.stale = f.stale || f.mode.Mode == wire.ModeCopying
	f.mode.ModeState = next
	return errors.Join(err, f.dropStaged(b), f.putMode(b))
}

// empty deletes all keys with their history, and returns to the first revision.
func (f *following) empty(b engine.Batch, e *raftpb.Entry) error {
	err := b.Delete(keyspace.MetaKey(nil, f.cfg.Shard, keyspace.KindCompacted))
	if f.state.applied.Revision > kv.FirstRevision || f.mode.partial {
		for _, span := range keyspace.Spans(f.cfg.Shard, kv.Range{})[1:] { // but the metadata
			err = errors.Join(err, b.DeleteRange(span.Start, span.End))
		}
	}
	f.state.applied.Revision, f.state.applied.Ordered = kv.FirstRevision, kv.FirstRevision
	f.state.compacted, f.mode.emptiedAt, f.mode.partial, f.stale = 0, e.GetIndex(), false, true
	return err
}

func (f *following) committed(now wire.Instant, out *Output) {
	if f.stale {
		f.stale = false
		f.forgetRevisions()
		err := errors.Join(derivedState{group: f.group}.load(), f.feed.load(), f.leases.load())
		if err != nil {
			f.broken(f.state.applied.Index, "%v", err)
		}
	}
	f.entryWaits.committed(now, out)
	waits := f.awaiting
	f.awaiting = nil
	for _, w := range waits {
		f.await(w, out)
	}
}

// tick drops the waits whose senders have asked again or given up.
func (f *following) tick(now wire.Instant, out *Output) {
	f.entryWaits.tick(now, out)
	f.awaiting = slices.DeleteFunc(f.awaiting, func(w revisionWait) bool {
		return now-w.since > pollHold
	})
}

// pending keeps a shard that replays from idling: idle shards close revisions by the highest that
// their worker has seen. A tenant closes no more than it has applied.
func (f *following) pending() bool {
	return f.entryWaits.pending() || len(f.awaiting) > 0 ||
		f.mode.Mode.Replays() && !f.cfg.Shard.IsTenant()
}

func (f *following) putMode(b engine.Batch) error {
	value := appendFlag(binary.AppendUvarint(nil, f.mode.emptiedAt), f.mode.partial)
	key := keyspace.MetaKey(nil, f.cfg.Shard, keyspace.KindMode)
	return b.Set(key, appendMode(value, &f.mode.ModeState))
}

func loadMode(e engine.Reader, shard kv.ShardID) (modeRecord, error) {
	value, err := e.Get(keyspace.MetaKey(nil, shard, keyspace.KindMode))
	if errors.Is(err, engine.ErrNotFound) {
		return modeRecord{}, nil
	}
	if err != nil {
		return modeRecord{}, err
	}
	return decodeMode(value)
}

func decodeMode(value []byte) (modeRecord, error) {
	in := recordReader{rest: value}
	m := modeRecord{emptiedAt: in.number(), partial: in.flag(), ModeState: in.mode()}
	return m, in.end("mode")
}

func appendMode(buf []byte, s *wire.ModeState) []byte {
	return appendString(binary.AppendUvarint(append(buf, byte(s.Mode)), s.Epoch), s.Data)
}

func (r *recordReader) mode() wire.ModeState {
	return wire.ModeState{
		Mode: wire.Mode(r.number()), Epoch: r.number(), Data: slices.Clone(r.string()),
	}
}

func appendFollow(seq uint64, q *wire.Follow) []byte {
	buf := append(binary.AppendUvarint([]byte{kindFollow}, seq), byte(q.Op))
	buf = binary.AppendUvarint(appendMode(buf, &q.ModeState), uint64(q.After))
	buf = binary.AppendUvarint(buf, uint64(q.Through))
	if q.Op == wire.FollowStage {
		return binary.AppendUvarint(buf, q.Part)
	}
	return append(buf, q.Changes...)
}

// decodeFollow decodes the body of an entry from appendFollow. Changes aliases it.
func decodeFollow(body []byte) (seq uint64, q wire.Follow, err error) {
	in := recordReader{rest: body}
	seq, q.Op, q.ModeState = in.number(), wire.FollowOp(in.number()), in.mode()
	q.After, q.Through = kv.Revision(in.number()), kv.Revision(in.number())
	if q.Op == wire.FollowStage {
		q.Part = in.number()
	}
	q.Changes, in.rest = in.rest, nil
	if err = in.end("follow"); err == nil && q.Mode > wire.ModeFollowing {
		err = fmt.Errorf("%w: log entry: mode %d", kv.ErrCorrupt, q.Mode)
	}
	return seq, q, err
}
