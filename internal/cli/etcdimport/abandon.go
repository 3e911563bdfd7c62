package etcdimport

import (
	"context"
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

// Abandon deletes the marks of the unfinished import of o.Prefix, in each tenant that it writes to,
// and reports whether there was one. The copied keys stay. An import that still runs fails at its
// next write. The source is not used. After an error, call it again.
func Abandon(ctx context.Context, o Options) (found bool, _ error) {
	o.From, o.File = nil, nil
	all, err := newJobs(ctx, &o)
	if err != nil {
		return false, err
	}
	err = all.inTurn(ctx, func(j *job, ctx context.Context) error {
		deleted, err := j.target.abandon(ctx)
		found = found || deleted
		return err
	})
	if err != nil {
		return found, fmt.Errorf("target: %w", err)
	}
	return found, nil
}

// abandon deletes the mark, whoever wrote it. A retry could hit the mark of a later import.
func (t *target) abandon(ctx context.Context) (deleted bool, _ error) {
	err := t.Once(ctx, func(ctx context.Context) error {
		resp, err := kv.Delete(ctx, t.store, kv.DeleteRequest{Range: kv.PointRange(t.markKey)})
		deleted = err == nil && resp.Results[0].Delete.Deleted > 0
		return err
	})
	return deleted, err
}
