package etcdimport

import (
	"bytes"
	"context"
	"fmt"
	"time"
)

// loggedDifferencesMax limits how many differing keys are logged.
const loggedDifferencesMax = 10

// verify compares the target with the source as of the last imported revision. It ignores
// keys whose lease has ended since.
func (j *job) verify(ctx context.Context) error {
	at := max(j.target.mark.Revision, j.progress.Position)
	total, err := j.source.count(ctx, at)
	if err != nil {
		return err
	}
	j.progress = Progress{Phase: Verifying, Total: total, Position: at, Head: at}
	differing, reportedAt := 0, time.Now()
	for p, err := range merge(j.source.scan(ctx, at, nil), j.target.scan(ctx, nil)) {
		if err != nil {
			return err
		}
		if p.source != nil {
			j.progress.Keys++
			j.progress.Bytes += int64(len(p.source.Key) + len(p.source.Value))
		}
		switch ok, err := j.matchesSource(ctx, p); {
		case err != nil:
			return err
		case ok:
			j.summary.Verified++
		default:
			if differing++; differing <= loggedDifferencesMax {
				j.logger.Error("a key differs from the source",
					"key", string(p.key()), "how", describeDifference(p))
			}
		}
		if time.Since(reportedAt) >= progressInterval {
			reportedAt = time.Now()
			j.reportProgress()
		}
	}
	j.reportProgress()
	if differing > 0 {
		return fmt.Errorf("%w in %d keys; %d are equal", ErrDiffers, differing,
			j.summary.Verified)
	}
	return nil
}

// matchesSource reports whether a key equals the source's, or has expired with its lease.
func (j *job) matchesSource(ctx context.Context, p pair) (bool, error) {
	if p.same() {
		return true, nil
	}
	if p.source == nil || p.target != nil || p.source.Lease == 0 {
		return false, nil
	}
	ttl, err := j.source.granted(ctx, p.source.Lease)
	return err == nil && ttl == 0, err
}

func describeDifference(p pair) string {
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
