package inspect

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/timeline"
)

// HistoryRequest asks for the last Limit revisions that changed some keys, up to and including
// Newest, or 0 for the current one. With Deletes, puts are ignored.
type HistoryRequest struct {
	Keys    kv.Range
	Newest  kv.Revision
	Limit   int
	Deletes bool
}

const (
	// fewPages is how many pages History reads by key before it turns to the shards' history.
	// That has the newest first, but also the writes to all other keys.
	fewPages = 8
	// valueBytesMax ends a page of one key's history. It counts the values as JSON.
	valueBytesMax = 4 << 20
	// KeyHistoryMemory is about what such a page takes until it is sent.
	KeyHistoryMemory = 4 * valueBytesMax
)

// These end a scan early.
var (
	errEnough       = errors.New("the newest changes are found")
	errManyVersions = errors.New("the range has many versions")
)

// History lists changes. For one key it has the values, and also the version that survived the last
// compaction. It returns kv.ErrCompacted if Newest is compacted.
func (in *Inspector) History(
	ctx context.Context, req HistoryRequest, p *Progress,
) (report *kvjson.History, err error) {
	err = in.run(ctx, "History", req.Keys, func(j *job) error {
		h := &historyJob{job: j, req: req, progress: p}
		h.req.Newest = min(cmp.Or(req.Newest, kv.RevisionMax), j.scope.Revision)
		err := h.byKey(ctx)
		if errors.Is(err, errManyVersions) {
			err = h.byRevision(ctx)
		}
		if err != nil && !errors.Is(err, errEnough) {
			return err
		}
		report, err = h.report(ctx)
		return cmp.Or(mvcc.CheckFloor(req.Newest, j.floor), err)
	})
	return report, err
}

type historyJob struct {
	*job
	req      HistoryRequest
	progress *Progress
	// changes has the highest revisions so far, ascending: one more than the limit at most.
	changes []change
}

type change struct {
	revision      kv.Revision
	puts, deletes int64
	first, last   []byte
}

func (h *historyJob) isFull() bool { return len(h.changes) > h.req.Limit }

func (h *historyJob) byKey(ctx context.Context) error {
	var req wire.ListVersions
	var cursor keyCursor
	isKey, pages := h.req.Keys.IsPoint(), 0
	if isKey {
		req.Before.Revision = h.req.Newest + 1
	}
	return h.scan(ctx, &req, func(versions []wire.Version) error {
		for _, v := range versions {
			if _, isCompacted := cursor.advance(v, h.floor); !isCompacted {
				h.add(v)
			}
		}
		h.progress.Done.Add(int64(len(versions)))
		switch pages++; {
		case isKey && h.isFull():
			return errEnough
		// Deletions may be rare, and by revision each put would cost a seek.
		case pages > fewPages && !isKey && !h.req.Deletes:
			return errManyVersions
		}
		return nil
	})
}

func (h *historyJob) byRevision(ctx context.Context) error {
	h.changes = nil
	req := wire.ListVersions{ByRevision: true}
	req.Before.Revision = h.req.Newest + 1
	return h.scan(ctx, &req, func(versions []wire.Version) error {
		for _, v := range versions {
			h.add(v)
		}
		if h.progress.Done.Add(int64(len(versions))); h.isFull() {
			req.Oldest = h.changes[0].revision + 1
		}
		return nil
	})
}

func (h *historyJob) add(v wire.Version) {
	if v.Revision > h.req.Newest || h.req.Deletes && !v.Deleted ||
		h.isFull() && v.Revision < h.changes[0].revision {
		return
	}
	i, found := slices.BinarySearchFunc(h.changes, v.Revision, func(c change, r kv.Revision) int {
		return cmp.Compare(c.revision, r)
	})
	if !found {
		h.changes = slices.Insert(h.changes, i, change{revision: v.Revision})
	}
	h.changes[i].add(v)
	h.changes = h.changes[max(len(h.changes)-h.req.Limit-1, 0):]
}

func (c *change) add(v wire.Version) {
	if v.Deleted {
		c.deletes++
	} else {
		c.puts++
	}
	if c.first == nil || bytes.Compare(v.Key, c.first) < 0 {
		c.first = append(c.first[:0], v.Key...)
	}
	if bytes.Compare(v.Key, c.last) > 0 {
		c.last = append(c.last[:0], v.Key...)
	}
}

func (c *change) describe(times timeline.Line) kvjson.Change {
	out := kvjson.Change{Revision: c.revision, Puts: c.puts, Deletes: c.deletes}
	out.Earliest, out.Time = times.When(c.revision)
	if out.Key, out.KeyBase64 = kvjson.Split(c.first); c.puts+c.deletes > 1 {
		out.LastKey, out.LastKeyBase64 = kvjson.Split(c.last)
	}
	return out
}

func (h *historyJob) report(ctx context.Context) (*kvjson.History, error) {
	r := &kvjson.History{Scope: h.scope, Compacted: h.floor, Changes: []kvjson.Change{}}
	if len(h.changes) == 0 {
		return r, nil
	}
	times, err := timeline.Recorded(ctx, h.Cluster, h.changes[len(h.changes)-1].revision)
	if err != nil {
		return nil, err
	}
	isKey, size := h.req.Keys.IsPoint(), 0
	for _, c := range slices.Backward(h.changes) {
		readable := max(c.revision, h.floor)
		if !isKey && c.revision < h.floor { // only a part of it is left
			break
		}
		if len(r.Changes) == h.req.Limit || size >= valueBytesMax {
			r.Next = readable
			break
		}
		out := c.describe(times)
		if isKey && c.puts > 0 {
			read := kv.RangeRequest{Range: h.req.Keys, Revision: readable}
			resp, err := retry(ctx, h.Store.Range, read)
			if err != nil {
				return nil, err
			}
			for _, pair := range resp.KVs {
				out.Value, out.ValueBase64 = kvjson.Split(pair.Value)
				out.Version, out.Lease = pair.Version, pair.Lease
				size += escapedBytes(pair.Value)
			}
		}
		r.Changes = append(r.Changes, out)
	}
	return r, nil
}

// escapedBytes returns about the length of a value in JSON, where a control character
// takes six bytes.
func escapedBytes(value []byte) int {
	size := len(value)
	for _, b := range value {
		if b < ' ' {
			size += len(`\u0000`) - 1
		}
	}
	return size
}
