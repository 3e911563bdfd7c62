package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// snapshotSender sends snapshots to other nodes. It limits their number and their rate.
type snapshotSender struct {
	*resources
	slots    chan struct{}
	throttle *snapshotThrottle
	room     snapshotRoom
}

// streamsMax is the maximum number of snapshots that are sent at the same time.
const streamsMax = 2

func (d *snapshotSender) send(
	ctx context.Context, t *transport.Transport, s *replica.Stream,
) (err error) {
	defer func() { err = errors.Join(err, s.View.Close()) }()
	select {
	case d.slots <- struct{}{}:
		defer func() { <-d.slots }()
	case <-ctx.Done():
		return kv.ErrStopped
	}
	pairs := snapshotPairs(s, d.newPrefetcher())
	return t.SendSnapshot(ctx, s.To, s.Header, d.throttle.limit(ctx, pairs))
}

// stream sends a snapshot on a goroutine of its own.
func (d *snapshotSender) stream(t *thread, s replica.Stream) {
	d.threads.background.Go(func() {
		ctx, cancel := context.WithCancelCause(d.stopping)
		defer cancel(nil)
		d.threads.background.Go(func() { cancel(awaitUnwanted(ctx, t, &s.Header)) })
		err := d.send(ctx, d.transport, &s)
		dropsLog := errors.Is(context.Cause(ctx), errLogTooLong)
		if err != nil {
			d.log.Warn("snapshot not sent", "shard", s.Header.Shard, "to", s.To,
				"error", cmp.Or(context.Cause(ctx), err))
		}
		t.inbox.put(input{run: func(_ wire.Instant, w *worker.Worker) {
			w.Snapshots().Sent(&s.Header, err == nil)
			if dropsLog {
				d.truncateLogs()
			}
		}})
	})
}

var (
	errUnwanted   = errors.New("this node no longer leads the shard, or the copy was called off")
	errLogTooLong = errors.New("the log of the writes since it began is about to fill the disk: " +
		"raise snapshot-rate, or write less until the copy is made")
)

// awaitUnwanted returns errUnwanted once a snapshot would be refused at its end, errLogTooLong
// once the log that is kept for it has no room, and nil once ctx ends.
func awaitUnwanted(ctx context.Context, t *thread, h *wire.SnapshotHeader) error {
	check := time.NewTicker(time.Second)
	defer check.Stop()
	for least := int64(math.MaxInt64); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-check.C:
		case <-t.node.cfg.hooks.snapshotChecks[h.Shard]:
		}
		wanted, kept := false, int64(0)
		if !t.call(ctx, func(_ wire.Instant, w *worker.Worker) {
			wanted, kept = w.Snapshots().IsWanted(h), w.Snapshots().KeptBytes(h.Shard)
		}) {
			continue
		}
		if !wanted {
			return errUnwanted
		}
		if least = min(least, kept); !t.node.dir.HasRoomForLog(kept - least) {
			return errLogTooLong
		}
	}
}

// snapshotPairs walks a shard's spans in order. A pair is valid until the next
// step.
func snapshotPairs(s *replica.Stream, p *prefetcher) iter.Seq2[transport.Pair, error] {
	return func(yield func(transport.Pair, error) bool) {
		for _, span := range keyspace.Spans(s.Header.Shard, s.Range) {
			if !yieldSpan(s.View, span, p, yield) {
				return
			}
		}
	}
}

func yieldSpan(
	r engine.Reader, span keyspace.Span, p *prefetcher, yield func(transport.Pair, error) bool,
) (goOn bool) {
	it, err := p.iterate(r, span)
	if err != nil {
		return yield(transport.Pair{}, err)
	}
	for ok := it.First(); ok; ok = it.Next() {
		pair := transport.Pair{Key: it.Key(), Value: it.Value()}
		if it.Error() != nil {
			break
		}
		if !yield(pair, nil) {
			_ = it.Close() // the caller has stopped already
			return false
		}
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return yield(transport.Pair{}, err)
	}
	return true
}

// receive stores the received state of a shard beside the current one, and gives it to
// the worker when it is complete.
func (d *snapshotSender) receive(
	h *wire.SnapshotHeader, pairs iter.Seq2[transport.Pair, error],
) error {
	threads := d.threads.get()
	if len(threads) == 0 || d.doubtsHistory.Load() && h.Shard != kv.SystemShard {
		return kv.ErrNotReady
	}
	t := threads[worker.Slot{Count: len(threads)}.Of(h.Shard)]
	offer := kv.ErrStopped
	endInstall := d.throttle.beginInstall()
	t.call(t.node.stopping, func(now wire.Instant, w *worker.Worker) {
		offer = w.Snapshots().Offer(now, h)
	})
	endInstall()
	if offer != nil {
		return offer
	}
	defer d.measured.beginSnapshot()()
	_, replaces, err := replica.Keys(d.engine, h.Shard)
	if err != nil {
		return err
	}
	if pairs, err = d.room.admit(h.Shard, replaces, pairs); err != nil {
		return err
	}
	in, spans, err := worker.NewIngest(d.engine, h)
	if err == nil {
		err = collect(in, h.Shard, pairs)
	}
	if errors.Is(err, replica.ErrDiverged) {
		d.failForHistory(err)
	}
	if errors.Is(err, kv.ErrNoSpace) {
		d.log.Warn("has no room for a copy of a shard, which is stored beside any old one first: "+
			"enlarge the disk, or drain the node", "shard", h.Shard)
	}
	if err != nil {
		return err
	}
	defer d.throttle.beginInstall()()
	// The installation flushes too, while the log of all shards waits. Now that will be short.
	if err := d.engine.Flush(); err != nil {
		return errors.Join(err, in.Abort())
	}
	restored := kv.ErrStopped
	ended := !t.call(t.node.stopping, func(now wire.Instant, w *worker.Worker) {
		restored = w.Snapshots().Restore(now, h, spans, in)
	})
	if ended {
		return errors.Join(kv.ErrStopped, in.Abort())
	}
	return restored
}

// collect adds the pairs of a snapshot to an ingest, which it aborts after an error.
func collect(in engine.Ingest, shard kv.ShardID, pairs iter.Seq2[transport.Pair, error]) error {
	abort := func(err error) error {
		return errors.Join(fmt.Errorf("snapshot of shard %v: %w", shard, err), in.Abort())
	}
	for p, err := range pairs {
		if err == nil {
			err = in.Add(p.Key, p.Value)
		}
		if err != nil {
			return abort(err)
		}
	}
	if err := in.Finish(); err != nil { // here, since the log of all shards waits for Commit
		return abort(err)
	}
	return nil
}
