package etcdimport

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// reach makes sure that the target's next write gets a revision above rev.
func (t *target) reach(ctx context.Context, rev kv.Revision) error {
	if max(t.markRevision, t.reached) >= rev {
		return nil
	}
	const what = "raise the target's revision to the source's, which needs the role root"
	return t.retry(ctx, what, func(ctx context.Context) (err error) {
		t.reached, err = t.store.BumpRevision(ctx, rev)
		return err
	})
}

// passSource raises the target's revision above any that clients may have seen at the
// source. If the target holds only the import, it also compacts those revisions, so that
// such clients relist.
func (j *job) passSource(ctx context.Context) error {
	at, err := j.currentHead(ctx)
	if err != nil {
		return err
	}
	t, began := j.target, at.revision
	if j.overwrite { // the history has what was overwritten, unless the target was never written
		began = min(began, kv.FirstRevision+1)
	}
	isNew, err := t.isNew(ctx, began)
	if err != nil {
		return err
	}
	if !isNew {
		if t.reached != 0 {
			j.logger.Warn("the target keeps its history, so a watch that resumes here misses " +
				"deletions from before the copy; restart such clients, or run miruvor compact")
		}
		return t.reach(ctx, at.revision)
	}
	// A watch resumes one above the revision that it has seen, and the floor itself can be watched.
	floor := max(at.revision+2, t.markRevision)
	if err := t.reach(ctx, floor); err != nil {
		return err
	}
	return t.retry(ctx, "compact the target", func(ctx context.Context) error {
		_, err := t.store.Compact(ctx, floor)
		if errors.Is(err, kv.ErrCompacted) {
			return nil
		}
		return err
	})
}

// isNew reports whether the target has only imported keys, and was at or below revision
// began when the import began. A cluster is never behind its own backup.
func (t *target) isNew(ctx context.Context, began kv.Revision) (bool, error) {
	own, err := t.firstKeys(ctx, kv.PointRange(t.markKey))
	if err != nil || len(own) == 0 || own[0].CreateRevision > began {
		return false, err
	}
	isOther := func(k kv.KeyValue) bool { return !bytes.Equal(k.Key, t.markKey) }
	for _, keys := range outside(kv.PrefixRange(t.home), t.keys) {
		if found, err := t.firstKeys(ctx, keys); err != nil || slices.ContainsFunc(found, isOther) {
			return false, err
		}
	}
	return true, nil
}

// firstKeys returns enough keys of a range to tell whether it has more than the mark.
func (t *target) firstKeys(ctx context.Context, keys kv.Range) ([]kv.KeyValue, error) {
	resp, err := t.read(ctx, kv.RangeRequest{Range: keys, Limit: 2, KeysOnly: true})
	return resp.KVs, err
}
