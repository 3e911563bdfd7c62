package etcdfile

import (
	"context"
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

// history writes all versions since the last compaction: first the keys at the
// compacted revision, then every change in order, from a watch.
func (w *writer) history(ctx context.Context) error {
	now, err := w.store.Range(ctx, kv.RangeRequest{CountOnly: true})
	if err != nil {
		return err
	}
	stream, first, err := w.watch(ctx, kv.FirstRevision)
	// A shard that has begun empty in a recovery is compacted further than the others.
	for err == nil && first.Compacted > w.summary.Compacted && w.summary.Compacted <= now.Revision {
		stream.Close()
		w.summary.Compacted = first.Compacted
		stream, first, err = w.watch(ctx, first.Compacted)
	}
	if err != nil {
		return err
	}
	if floor := w.summary.Compacted; floor > 0 {
		stream.Close()
		if _, err := w.keys(ctx, floor); err != nil {
			return err
		}
		if stream, first, err = w.watch(ctx, floor); err != nil {
			return err
		}
	}
	defer stream.Close()
	last, err := w.changes(ctx, stream, first, now.Revision)
	if err == nil && w.opts.StopWrites != nil {
		var later kv.Revision
		later, err = w.lastChanges(ctx, stream)
		last = max(last, later)
	}
	if err == nil && w.summary.Revision > max(last, w.summary.Compacted) {
		// Some revisions have no changes. An empty value under the last one keeps it from
		// being used again, as after etcdutl snapshot restore --bump-revision.
		return w.add(w.summary.Revision, 0, false, nil)
	}
	return err
}

// lastChanges stops the store's writes, and writes the events that the watch still has.
func (w *writer) lastChanges(ctx context.Context, stream kv.WatchStream) (kv.Revision, error) {
	if err := w.opts.StopWrites(); err != nil {
		return 0, err
	}
	now, err := w.store.Range(ctx, kv.RangeRequest{CountOnly: true})
	if err != nil {
		return 0, err
	}
	stream.Progress() // the last revision may have no changes
	return w.changes(ctx, stream, kv.WatchResponse{}, now.Revision)
}

// watch begins to watch all keys, and returns the first response. The caller closes the
// stream, unless there is an error.
func (w *writer) watch(
	ctx context.Context, from kv.Revision,
) (stream kv.WatchStream, first kv.WatchResponse, err error) {
	if stream, err = w.store.Watch(ctx); err != nil {
		return nil, first, err
	}
	if _, err = stream.Add(kv.WatchRequest{From: from}); err == nil {
		stream.Progress() // without changes, only this is answered
		first, err = stream.Next(ctx)
	}
	if err != nil {
		stream.Close()
	}
	return stream, first, err
}

// changes writes the events of a watch, at least up to a revision. It returns the revision of the
// last event, or 0.
func (w *writer) changes(
	ctx context.Context, stream kv.WatchStream, resp kv.WatchResponse, upTo kv.Revision,
) (last kv.Revision, _ error) {
	var place uint32
	for {
		if resp.Compacted > 0 {
			return 0, fmt.Errorf("%w: the cluster was compacted up to %v while its history was "+
				"read", kv.ErrCompacted, resp.Compacted)
		}
		for i := range resp.Events {
			e := &resp.Events[i]
			if place++; e.KV.ModRevision != last {
				last, place = e.KV.ModRevision, 0
			}
			k := e.KV
			if e.Deleted {
				k = kv.KeyValue{Key: k.Key} // as etcd stores it
			}
			if err := w.add(last, place, e.Deleted, w.encode(&k)); err != nil {
				return 0, err
			}
		}
		w.summary.Revision = max(w.summary.Revision, resp.Revision, last)
		if w.summary.Revision >= upTo {
			return last, nil
		}
		err := w.room()
		if err == nil {
			resp, err = stream.Next(ctx)
		}
		if err != nil {
			return 0, err
		}
	}
}
