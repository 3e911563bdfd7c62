package mvcc

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// ListVersions reads a page in one part of v.Progress. shards are the names under which the history
// is stored: two during a merge. It ignores the overlay and cleared ranges, and reads no long
// value.
func (v View) ListVersions(req *wire.ListVersions, shards ...kv.ShardID) (wire.VersionPage, error) {
	span := keyspace.VersionSpan(req.Keys)
	versions, err := v.Reader.NewIter(span.Start, span.End)
	if err != nil {
		return wire.VersionPage{}, err
	}
	defer func() { _ = versions.Close() }()
	l := versionLister{
		req: req, versions: versions, progress: v.Progress,
		page: wire.VersionPage{End: req.Keys.End, Compacted: v.Compacted},
	}
	if req.ByRevision {
		err = l.byRevision(v.Reader, shards)
	} else {
		err = l.byKey()
	}
	return l.page, cmp.Or(versions.Error(), err)
}

// listCost is charged for each version in key order. Pages follow each other without a pause, and a
// write may wait for one in each of its passes. So they are shorter than other time slices.
const listCost = 4

// versionLister fills a page.
type versionLister struct {
	req      *wire.ListVersions
	versions engine.Iterator
	progress *Progress
	page     wire.VersionPage
	keys     arena
}

// add adds the version at the iterator.
func (l *versionLister) add(v wire.Version) {
	l.keys.reserve(len(v.Key))
	v.Key, v.Deleted = l.keys.clone(v.Key), l.versions.ValueBytes() == keyspace.TombstoneBytes
	l.page.Versions = append(l.page.Versions, v)
}

func (l *versionLister) byKey() error {
	if !l.req.Keys.IsPoint() {
		l.page.Versions = make([]wire.Version, 0, l.progress.keysLeft/listCost+1)
	}
	below := cmp.Or(l.req.Before.Revision, newest)
	start := keyspace.VersionKey(nil, l.req.Keys.Start, below-1)
	for on := l.versions.SeekGE(start); on; on = l.versions.Next() {
		key, rev, err := keyspace.ParseVersionKey(l.versions.Key())
		if err != nil {
			return err
		}
		size, err := l.valueBytes(rev)
		if err != nil {
			return fmt.Errorf("%q at %v: %w", key, rev, err)
		}
		l.add(wire.Version{Key: key, Revision: rev, ValueBytes: uint32(size)})
		l.progress.keysLeft -= listCost + (len(key)+min(size, engine.ApartBytes))/cost.KeyBytes
		if l.progress.exhausted() {
			l.page.Next.Revision = rev
			break
		}
	}
	return nil
}

// valueBytes returns the length of the value at the iterator. For a long one, it assumes that the
// numbers before it are those of a new key without a lease.
func (l *versionLister) valueBytes(rev kv.Revision) (int, error) {
	if isLong(l.versions) {
		var buf [16]byte
		head := keyspace.AppendVersion(buf[:0], keyspace.Version{Create: rev, Count: 1})
		return l.versions.ValueBytes() - len(head), nil
	}
	v, err := keyspace.ParseVersion(l.versions.Value())
	return len(v.Value), err
}

func (l *versionLister) byRevision(r engine.Reader, shards []kv.ShardID) error {
	before, oldest := l.req.Before, max(l.req.Oldest, l.page.Compacted)
	if before.Revision < oldest {
		return nil
	}
	var cursors []*historyCursor
	for _, shard := range shards {
		it, err := r.NewIter(keyspace.HistoryKey(nil, shard, oldest, 0),
			keyspace.HistoryKey(nil, shard, before.Revision, before.Sub))
		if err != nil {
			return err
		}
		defer func() { _ = it.Close() }()
		c := &historyCursor{iter: it}
		c.read(it.Last())
		cursors = append(cursors, c)
	}
	for !l.progress.exhausted() {
		cursors = slices.DeleteFunc(cursors, func(c *historyCursor) bool { return c.ended })
		if len(cursors) == 0 {
			return nil
		}
		if err := cmp.Or(cursors[0].err, cursors[len(cursors)-1].err); err != nil {
			return err
		}
		c := slices.MaxFunc(cursors, compareHistory)
		// An entry may be under both names.
		if at := (wire.EventPosition{Revision: c.entry.rev, Sub: c.entry.sub}); at != before {
			before = at
			if err := l.addEntry(c.entry); err != nil {
				return err
			}
		}
		c.read(c.iter.Prev())
	}
	l.page.Next = before
	return nil
}

// addEntry adds the version of a history entry, if its key was asked for.
func (l *versionLister) addEntry(e historyEntry) error {
	if l.progress.keysLeft -= cost.Scan(len(e.key)); !l.req.Keys.Contains(e.key) {
		return nil
	}
	l.progress.keysLeft -= cost.Seek
	v, prefix := wire.Version{Key: e.key, Revision: e.rev}, keyspace.VersionPrefix(nil, e.key)
	target := keyspace.AppendRevision(slices.Clip(prefix), e.rev)
	var err error
	found := l.versions.SeekGE(prefix)
	if found {
		_, v.Newest, err = keyspace.SplitVersionKey(l.versions.Key())
		found = v.Newest == e.rev || l.versions.SeekGE(target)
	}
	if !found || !bytes.Equal(l.versions.Key(), target) {
		return e.lacksVersion()
	}
	l.add(v)
	return err
}
