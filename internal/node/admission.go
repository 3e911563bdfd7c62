package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// targetPart: under overload a request takes at most this part of its timeout in a
// shard.
const targetPart = 8

// shardLimiters limit the requests from this node to each shard, so that a shard
// without a leader does not delay requests to others. Reads and writes are limited
// separately, so that a flood of one kind does not block the other.
type shardLimiters struct {
	// target is how long a request takes at most under overload.
	target time.Duration
	// byShard is never changed, only replaced.
	byShard atomic.Pointer[map[kv.ShardID]*shardLimiter]
	node    nodeLimiter
	bulk    *admission.Bulk
}

// shardLimiter limits the requests to one shard. The size of a response is not known
// before the read. So a read counts with an estimate from earlier ones, of a key, of a
// range with a short limit, or of any other.
type shardLimiter struct {
	reads, writes *admission.RequestLimiter
	metrics       *admission.Collector

	keys, shortRanges, ranges sizeEstimate
}

func newShardLimiters(requestTimeout time.Duration, memoryBytes int64) *shardLimiters {
	l := &shardLimiters{target: requestTimeout / targetPart}
	l.bulk = admission.NewBulk(l.target)
	l.node.writeBytesMax = pendingWriteBytes(memoryBytes)
	l.byShard.Store(&map[kv.ShardID]*shardLimiter{})
	return l
}

// mapChanged adds limiters for a map's new shards, and removes those of deleted shards.
func (l *shardLimiters) mapChanged(m *placement.Map) {
	old, all := l.all(), map[kv.ShardID]*shardLimiter{}
	for _, s := range m.ByID() {
		if all[s.ID] = old[s.ID]; all[s.ID] == nil {
			all[s.ID] = l.newLimiter(s.ID)
		}
	}
	l.byShard.Store(&all)
}

func (l *shardLimiters) newLimiter(shard kv.ShardID) *shardLimiter {
	e := &shardLimiter{
		reads:  admission.NewRequestLimiter(admission.ReadBytes, l.target, time.Now),
		writes: admission.NewRequestLimiter(admission.WriteBytes, l.target, time.Now),
	}
	e.ranges.bytes.Store(rangeBytesAtFirst)
	e.shortRanges.bytes.Store(shortAnswerBytes)
	e.metrics = admission.NewCollector(shard.String(), e.reads, e.writes)
	return e
}

// all returns the limiters by shard. The caller must not change the map.
func (l *shardLimiters) all() map[kv.ShardID]*shardLimiter { return *l.byShard.Load() }

// limiterSlot counts an admitted request until it ends, at the node and, if it has a
// limiter, in its shard. The zero limiterSlot counts nothing.
type limiterSlot struct {
	limiter *admission.RequestLimiter
	bytes   int
	// estimate is the source of bytes, nil if the size was known.
	estimate *sizeEstimate
	// node counts the request and writeBytes.
	node       *nodeLimiter
	writeBytes int
	// endBulk is set for a bulk transaction. It keeps its turn for as long as the worker has it,
	// also if its caller gives up.
	endBulk func(served bool)
	// turn is that of its caller, if callers take turns.
	turn *admission.Turn
}

// slot returns the slot for a request to a shard.
func (l *shardLimiters) slot(shard kv.ShardID, req *worker.Request, shape *kv.Shape) limiterSlot {
	s := l.shardSlot(shard, req, shape)
	if s.node = &l.node; req.Txn != nil {
		s.writeBytes = s.bytes
	}
	return s
}

// shardSlot returns the slot in the shard's limiter. Requests that are cheap or rare
// and must work under any load have none: renewing and revoking leases, maintenance,
// and deletes to free disk space.
func (l *shardLimiters) shardSlot(
	shard kv.ShardID, req *worker.Request, shape *kv.Shape,
) limiterSlot {
	at := l.all()[shard]
	switch {
	case at == nil:
	case req.Range != nil && req.Range.CountOnly:
		return limiterSlot{limiter: at.reads}
	case req.Range != nil && req.Range.IsPoint():
		return limiterSlot{limiter: at.reads, bytes: at.keys.get(), estimate: &at.keys}
	case req.Range != nil && admission.KindOf(req.Range) == admission.Get:
		short := &at.shortRanges
		return limiterSlot{limiter: at.reads, bytes: short.get(), estimate: short}
	case req.Range != nil:
		return limiterSlot{limiter: at.reads, bytes: at.ranges.get(), estimate: &at.ranges}
	case req.Txn != nil:
		return limiterSlot{limiter: at.writes, bytes: shape.Bytes}
	case req.Lease != nil && req.Lease.Op == wire.LeaseGrant:
		return limiterSlot{limiter: at.writes}
	}
	return limiterSlot{}
}

// admit admits the request or returns an error. The next part of a request that was
// admitted is never refused.
func (v *limiterSlot) admit(shard kv.ShardID, isContinuation bool) error {
	if err := v.node.admit(v.writeBytes, v.limiter == nil || isContinuation); err != nil {
		return err
	}
	reserved := v.bytes
	if v.estimate != nil && v.bytes <= shortAnswerBytes {
		reserved = 0
	}
	switch {
	case v.limiter == nil:
	case isContinuation:
		v.limiter.Continue(v.bytes)
	case v.limiter.Admit(reserved):
		v.limiter.Charge(v.bytes - reserved)
	default:
		v.node.release(v.writeBytes)
		return tooMany(shard, v.limiter)
	}
	return nil
}

// A read whose answer is expected to have up to shortAnswerBytes is not refused for the bytes of
// others. The bound for the number of requests keeps these within admission.ReadBytes.
const shortAnswerBytes = 16 << 10

// waits reports whether the request is a range that waits if there is no room.
func (v *limiterSlot) waits(ctx context.Context, req *worker.Request) bool {
	return v.estimate != nil && admission.Waits(ctx, req.Range)
}

// admitOrWait is admit. But a long write waits for room, and so does a range if its port lets it.
func (v *limiterSlot) admitOrWait(
	ctx context.Context, shard kv.ShardID, req *worker.Request, timeout time.Duration,
) (refused error) {
	goesOn := kv.IsContinuation(ctx)
	if v.writeBytes > kv.ShortRequestBytes && !goesOn {
		v.limiter.AwaitBytes(ctx, timeout, func() { refused = v.admit(shard, false) })
		return refused
	}
	if !v.waits(ctx, req) {
		return v.admit(shard, goesOn)
	}
	v.limiter.AwaitBytes(ctx, admission.ListWaitTimeouts*timeout, func() {
		v.bytes = v.estimate.get() // it may have learned meanwhile
		if v.estimate.isGuess() && v.limiter.Bytes.HasRoom(2) {
			v.bytes = max(v.bytes, waitingBytesAtFirst)
		}
		refused = v.admit(shard, goesOn)
	})
	return refused
}

// mayRetry reports whether a list that its shard's leader has refused can wait again. The leader
// had no room for the answer, so lists have become longer than the estimate.
func (v *limiterSlot) mayRetry(ctx context.Context, req *worker.Request) bool {
	if !v.waits(ctx, req) {
		return false
	}
	v.estimate.samples.Store(0)
	return true
}

// release ends a request. It corrects the estimate by the size of the response.
func (v *limiterSlot) release(r *worker.Reply, err error) {
	if v.node != nil {
		v.node.release(v.writeBytes)
	}
	defer v.endTurns(r, err) // last, so that the next request finds room
	if v.limiter == nil {
		return
	}
	if err == nil && v.estimate != nil && r.Range != nil {
		carried := r.Range.Size()
		v.estimate.update(carried)
		v.limiter.Charge(carried - v.bytes)
		v.bytes = carried
	}
	v.limiter.Release(v.bytes, err == nil || isDone(err))
}

// endTurns lets the next requests out of the queues.
func (v *limiterSlot) endTurns(r *worker.Reply, err error) {
	if v.endBulk != nil {
		v.endBulk(err == nil || isDone(err))
	}
	if v.turn != nil {
		v.turn.End(outcomeOf(r, err))
	}
}

// nodeLimiter limits the requests in progress in all shards of a node. It matters when
// many clients give up early: their requests continue, and count here and in their
// shards, but not at the port any more.
type nodeLimiter struct {
	requests, writeBytes atomic.Int64
	writeBytesMax        int64
}

const (
	// nodeRequestsMax bounds the requests in progress, nodeWriteBytesMax the bytes that
	// they write if there is enough memory. Requests that must work under any load may
	// exceed each bound by as much again.
	nodeRequestsMax   = 32 << 10
	nodeWriteBytesMax = 256 << 20
)

func (l *nodeLimiter) admit(writeBytes int, isVital bool) error {
	requests, bytes := l.requests.Add(1), l.writeBytes.Add(l.costOf(writeBytes))
	part := int64(1)
	if isVital {
		part = 2
	}
	if requests <= part*nodeRequestsMax && bytes <= part*l.writeBytesMax {
		return nil
	}
	l.release(writeBytes)
	return fmt.Errorf("%w: %d are under way on this node, with %d bytes to write",
		kv.ErrTooManyRequests, requests-1, bytes-l.costOf(writeBytes))
}

func (l *nodeLimiter) release(writeBytes int) {
	l.requests.Add(-1)
	l.writeBytes.Add(-l.costOf(writeBytes))
}

// costOf returns what a write counts. The longest must fit on a small node too, beside short ones.
func (l *nodeLimiter) costOf(writeBytes int) int64 {
	return min(int64(writeBytes), l.writeBytesMax/4*3)
}

const (
	// rangeBytesAtFirst is the first estimate for ranges. Those that can wait count with at least
	// waitingBytesAtFirst, until samplesMin are answered: too much only makes them take turns.
	rangeBytesAtFirst   = 256 << 10
	waitingBytesAtFirst = 2 << 20
	samplesMin          = 16
)

// sizeEstimate is an average of the last responses, in bytes.
type sizeEstimate struct {
	bytes atomic.Int64
	// samples counts the responses, up to about samplesMin.
	samples atomic.Int32
}

func (u *sizeEstimate) isGuess() bool { return u.samples.Load() < samplesMin }

func (u *sizeEstimate) get() int { return int(u.bytes.Load()) }

// update adds the size of a response, with a weight of one eighth. Of two concurrent
// updates, one may be lost.
func (u *sizeEstimate) update(carried int) {
	if u.isGuess() {
		u.samples.Add(1)
	}
	old := u.bytes.Load()
	if more := int64(carried) - old; more != 0 {
		step := more / 8
		if step == 0 {
			step = more
		}
		u.bytes.Store(old + step)
	}
}

// tooMany returns the error for a request that the limiter refused.
func tooMany(shard kv.ShardID, r *admission.RequestLimiter) error {
	calls, bytes := r.Live()
	return fmt.Errorf("%w: %d are under way to shard %v, with %d bytes, which is as much as "+
		"it does in time", kv.ErrTooManyRequests, calls, shard, bytes)
}

// isDone reports whether a request with this error was finished in time, and so shows
// the shard's capacity.
func isDone(err error) bool {
	for _, undone := range []error{
		kv.ErrTooManyRequests, kv.ErrTimeout, kv.ErrUncertain, kv.ErrNoLeader, kv.ErrStopped,
		kv.ErrNotReady,
	} {
		if errors.Is(err, undone) {
			return false
		}
	}
	return true
}
