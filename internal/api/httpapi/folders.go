package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"net/http"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// The bounds of a page of a folder.
const (
	folderEntriesDefault = 100
	folderEntriesMax     = 1000
	folderBytesMax       = 256 << 10
)

// listFolder handles GET /v1/folders: the keys and folders directly below a prefix.
func (a *api) listFolder(w http.ResponseWriter, r *http.Request) error {
	q := parseQuery(r, "prefix", "separator", "start", "limit")
	l := folderLister{
		store: a.store, prefix: q.bytes("prefix"), separator: q.bytes("separator"),
		limit: cmp.Or(int(q.number("limit", folderEntriesMax)), folderEntriesDefault),
	}
	if l.separator == nil {
		l.separator = []byte("/")
	}
	start := q.bytes("start")
	if len(start) == 0 {
		start = l.prefix
	} else if !bytes.HasPrefix(start, l.prefix) {
		q.fail("start must begin with prefix")
	}
	if q.err != nil {
		return q.err
	}
	if err := l.list(r.Context(), start); err != nil {
		return err
	}
	a.recordRevision(w, r, l.page.Revision)
	return answerLine(w, r, http.StatusOK, l.page)
}

// folderLister makes one page, at one revision. It counts and skips the keys of large folders
// instead of reading them, so it needs at most two reads for an entry.
type folderLister struct {
	store             kv.Store
	prefix, separator []byte
	limit, bytes      int
	page              kvjson.Folder
}

func (l *folderLister) list(ctx context.Context, start []byte) error {
	rest := kv.PrefixRange(l.prefix)
	all, err := l.count(ctx, rest)
	if err != nil {
		return err
	}
	l.page = kvjson.Folder{
		Revision: all.Revision, Count: all.Count, Entries: []kvjson.FolderEntry{},
	}
	for rest.Start = start; ; {
		rest.Start, err = l.addBatch(ctx, rest)
		if err != nil || rest.Start == nil || !rest.Contains(rest.Start) {
			return err
		}
	}
}

// addBatch adds the entries for the first keys of rest. It returns where to go on, or nil.
func (l *folderLister) addBatch(ctx context.Context, rest kv.Range) (next []byte, err error) {
	batch, err := l.store.Range(ctx, kv.RangeRequest{
		Range: rest, Revision: l.page.Revision, KeysOnly: true, BytesMax: folderBytesMax,
		Limit: min(l.limit, folderEntriesDefault) + 1,
	})
	if err != nil {
		return nil, err
	}
	for keys := batch.KVs; len(keys) > 0; {
		key := keys[0].Key
		if len(l.page.Entries) == l.limit || l.bytes >= folderBytesMax {
			l.page.SetNext(key)
			return nil, nil
		}
		folder := l.folderOf(key)
		l.bytes += cmp.Or(len(folder), len(key))
		if folder == nil {
			l.page.AddKey(key)
			keys, next = keys[1:], kv.PointRange(key).End
			continue
		}
		var count int64
		for ; len(keys) > 0 && bytes.HasPrefix(keys[0].Key, folder); keys = keys[1:] {
			count++
		}
		next = kv.PrefixRange(folder).End
		if len(keys) == 0 && batch.More {
			whole, err := l.count(ctx, kv.Range{Start: key, End: next})
			if err != nil {
				return nil, err
			}
			count = whole.Count
		}
		l.page.AddFolder(folder, count)
	}
	if !batch.More {
		return nil, nil
	}
	return next, nil
}

func (l *folderLister) count(ctx context.Context, keys kv.Range) (kv.RangeResponse, error) {
	req := kv.RangeRequest{Range: keys, Revision: l.page.Revision, CountOnly: true}
	return l.store.Range(ctx, req)
}

// folderOf returns key up to its first separator after the prefix, or nil if it has none. One at
// the start of the key, as in /registry/, ends no folder.
func (l *folderLister) folderOf(key []byte) []byte {
	_, below, found := bytes.Cut(key[max(len(l.prefix), 1):], l.separator)
	if !found || len(l.separator) == 0 {
		return nil
	}
	return key[:len(key)-len(below)]
}
