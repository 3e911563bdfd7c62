package etcdimport

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// copyAll makes the target equal to the source at the mark's revision, or at a later
// one if that is compacted. It repeats that if leases of copied keys have ended. Then
// it records in the mark that the copy is complete.
func (j *job) copyAll(ctx context.Context) error {
	for compacted := 0; ; {
		j.summary.Rounds++
		err := j.copyOnce(ctx)
		switch {
		case errors.Is(err, errSourceCompacted):
			if compacted++; compacted == compactedMax {
				return fmt.Errorf("gave up after %d attempts to read all keys; "+
					"stop the compaction of the source for the time of the import: %w",
					compacted, err)
			}
			j.logger.Warn("the source compacted the revision that was being copied; "+
				"comparing all keys with a later one", "revision", int64(j.target.mark.Revision))
		case err != nil:
			return err
		case !j.copier.takeLost():
			next := j.target.mark
			next.Copied, next.After = true, nil
			return j.target.commit(ctx, nil, next)
		default:
			j.logger.Warn("leases expired in the target; comparing all keys again")
		}
		if err := j.beginCopy(ctx); err != nil {
			return err
		}
	}
}

// compactedMax is how often the copy starts again because its revision was compacted.
const compactedMax = 5

// beginCopy resets the mark to start a full copy at the source's current revision.
func (j *job) beginCopy(ctx context.Context) error {
	at, err := j.currentHead(ctx)
	if err != nil {
		return err
	}
	next := j.target.mark
	next.Revision, next.Copied, next.After = at.revision, false, nil
	return j.target.commit(ctx, nil, next)
}

// copyOnce compares the keys after the mark, and writes the differences.
func (j *job) copyOnce(ctx context.Context) error {
	mark := j.target.mark
	if err := j.target.reach(ctx, mark.Revision); err != nil {
		return err
	}
	total, err := j.source.count(ctx, mark.Revision)
	if err != nil {
		return err
	}
	j.progress = Progress{Phase: Copying, Total: total, Head: mark.Revision}
	var window batch
	reportedAt := time.Now()
	scans := merge(j.source.scan(ctx, mark.Revision, mark.After), j.target.scan(ctx, mark.After))
	for p, err := range scans {
		if err != nil {
			return err
		}
		j.diffKey(p, &window)
		if len(window.ops) >= windowTxns*j.opsMax() || window.bytes >= windowBytes {
			if err := j.flush(ctx, &window, p.key()); err != nil {
				return err
			}
		}
		if time.Since(reportedAt) >= progressInterval {
			reportedAt = time.Now()
			j.reportProgress()
		}
	}
	err = j.flush(ctx, &window, nil)
	j.reportProgress()
	return err
}

// progressInterval is the time between progress reports.
const progressInterval = 200 * time.Millisecond

// diffKey adds the operation that brings a key in sync, if any, to window.
func (j *job) diffKey(p pair, window *batch) {
	if p.source != nil {
		size := int64(len(p.source.Key) + len(p.source.Value))
		j.summary.Keys++
		j.progress.Keys++
		j.progress.Bytes += size
	}
	switch {
	case p.source == nil:
		window.delete(p.target.Key)
	case !p.same():
		window.put(p.source)
	}
}

// A window is a group of changes that are written in parallel transactions.
const (
	windowTxns     = 16
	windowBytes    = 8 << 20
	txnConcurrency = 8
	// txnBytesGoal is the size at which a transaction of copied keys is large enough.
	txnBytesGoal = 256 << 10
)

// opsMax returns the maximum number of changes in a transaction, without the mark.
func (j *job) opsMax() int { return j.target.limits.OpsMax }

// flush writes the window. Then it records in the mark that the keys up to after are
// copied, unless after is nil.
func (j *job) flush(ctx context.Context, window *batch, after []byte) error {
	bytesMax := min(txnBytesGoal, j.target.limits.RequestBytesMax-len(j.target.markKey))
	parts := split(window.ops, j.opsMax(), bytesMax)
	if err := j.copier.copy(ctx, leasesOf(window.ops)); err != nil {
		return err
	}
	for some := range slices.Chunk(parts, txnConcurrency) {
		errs := make([]error, len(some))
		var writing sync.WaitGroup
		for i, ops := range some {
			writing.Go(func() { errs[i] = j.write(ctx, ops, j.target.write) })
		}
		writing.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
	j.countOps(window.ops)
	window.reset()
	if after == nil {
		return nil
	}
	next := j.target.mark
	next.After = slices.Clone(after)
	return j.target.commit(ctx, nil, next)
}

// leaseAttempts is how often a write is tried if the target does not know one of its
// leases.
const leaseAttempts = 4

// write copies the leases of ops, and passes ops to commit. A lease that ends meanwhile
// is copied again.
func (j *job) write(
	ctx context.Context, ops []kv.Op, commit func(context.Context, []kv.Op) error,
) error {
	ids := leasesOf(ops)
	if len(ids) == 0 {
		return commit(ctx, ops)
	}
	var err error
	for range leaseAttempts {
		if err := j.copier.copy(ctx, ids); err != nil {
			return err
		}
		err = commit(ctx, j.withLeases(ops))
		if !errors.Is(err, kv.ErrLeaseNotFound) {
			return err
		}
		j.copier.forget(ids)
	}
	return fmt.Errorf("leases %d expire before their keys are copied: %w", ids, err)
}

// withLeases returns ops without the leases that have ended.
func (j *job) withLeases(ops []kv.Op) []kv.Op {
	out := slices.Clone(ops)
	for i, op := range out {
		if op.Put != nil && op.Put.Lease != 0 {
			put := *op.Put
			put.Lease = j.copier.usable(put.Lease)
			out[i].Put = &put
		}
	}
	return out
}

func (j *job) countOps(ops []kv.Op) {
	for _, op := range ops {
		if op.Put == nil {
			j.summary.Deletes++
			continue
		}
		j.summary.Puts++
		j.summary.Bytes += int64(opBytes(op))
	}
}
