package etcdimport

import (
	"bytes"
	"context"
	"fmt"
	"time"
)

// shownMax limits how many differing keys are logged.
const shownMax = 10

// verify compares the target with the source as of the last imported revision. It ignores
// keys whose lease has ended since.
func (j *job) verify(ctx context.Context) error {
	at := max(j.target.mark.Revision, j.progress.Position)
	total, err := j.source.count(ctx, at)
	if err != nil {
		return err
	}
	j.progress = Progress{Phase: Verifying, Total: total, Position: at, Head: at}
	differing, told := 0, time.Now()
	for p, err := range merge(j.source.scan(ctx, at, nil), j.target.scan(ctx, nil)) {
		if err != nil {
			return err
		}
		if p.source != nil {
			j.progress.Keys++
			j.progress.Bytes += int64(len(p.source.Key) + len(p.source.Value))
		}
		switch fine, err := j.isFine(ctx, p); {
		case err != nil:
			return err
		case fine:
			j.summary.Verified++
		default:
			if differing++; differing <= shownMax {
				j.logger.Error("a key differs from the source",
					"key", string(p.key()), "how", how(p))
			}
		}
		if time.Since(told) >= tellPause {
			told = time.Now()
			j.tell()
		}
	}
	j.tell()
	if differing > 0 {
		return fmt.Errorf("%w in %d keys; %d are equal", ErrDiffers, differing,
			j.summary.Verified)
	}
	return nil
}

// isFine reports whether a key equals the source's, or has expired with its lease.
func (j *job) isFine(ctx context.Context, p pair) (bool, error) {
	if p.same() {
		return true, nil
	}
	if p.source == nil || p.target != nil || p.source.Lease == 0 {
		return false, nil
	}
	ttl, err := j.source.granted(ctx, p.source.Lease)
	return err == nil && ttl == 0, err
}

func how(p pair) string {
	switch {
	case p.source == nil:
		return "missing in the source"
	case p.target == nil:
		return "missing in the target"
	case !bytes.Equal(p.source.Value, p.target.Value):
		return "another value"
	}
	return fmt.Sprintf("lease %d instead of %d", p.target.Lease, p.source.Lease)
}
