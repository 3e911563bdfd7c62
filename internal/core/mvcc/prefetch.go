package mvcc

import (
	"bytes"
	"cmp"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// PrefetchSet lists versions that will soon be read from the engine one by one. Its owner can
// read them before, many at a time, so that the engine has them in its cache. The newest
// versions of single keys go to their PointCache, which saves the second lookup.
//
// Which versions it lists is a guess, so errors only end the list: the real read will meet
// them again. But what Keep caches is answered to clients, and must be exact.
type PrefetchSet struct {
	// Seeks are version keys. Each stands for the newest version at or below its revision.
	Seeks [][]byte
	// ValueBytes is the expected size of a value, where it can't be known without reading it.
	ValueBytes int
	// steps counts the entries of the engine that were looked at. index finds one of Seeks.
	steps int
	index map[string]int
	// cached counts the keys that need no seek.
	cached int
	// newest has an entry for each of Seeks whose result a PointCache wants, by its index.
	newest map[int]*newestRead
}

// newestRead is the read of a key's newest version.
type newestRead struct {
	derived   *Derived
	withValue bool
	// v has only the key until done is set.
	v           version
	done, found bool
}

const (
	// prefetchMax bounds the versions of a PrefetchSet, prefetchStepsMax the work to find them.
	prefetchMax      = 1024
	prefetchStepsMax = 4096
	// PrefetchBytesMax bounds the values that are read at a time, far below the engine's cache.
	PrefetchBytesMax = 4 << 20
	// shortInARow short values end the search for long ones.
	shortInARow = 32
)

// Read reads the version of Seeks[i], and returns its size. Calls for different seeks may run
// at the same time.
func (u *PrefetchSet) Read(r engine.Reader, i int) int {
	prefix, _, err := keyspace.SplitVersionKey(u.Seeks[i])
	if err != nil {
		return 0
	}
	n := u.newest[i]
	if n == nil {
		_, value, _ := r.SeekPrefix(prefix, u.Seeks[i])
		return len(value)
	}
	n.v, n.found, err = readVersion(r, n.v.key, prefix, u.Seeks[i])
	n.done = err == nil
	return len(n.v.Value)
}

// Keep caches the newest versions that Read has found, and returns how many of them need no
// second lookup. The owner of the caches calls it, and must not have applied anything since
// the seeks were added.
func (u *PrefetchSet) Keep() (kept int) {
	for i := range u.Seeks { // in order: the simulator's runs must be repeatable
		n := u.newest[i]
		if n == nil || !n.done {
			continue
		}
		n.derived.points.learn(n.v, n.found, n.withValue)
		n.derived.noteMiss(&n.v)
		if !n.withValue || len(n.v.Value) <= n.derived.points.pool.valueBytesMax() {
			kept++
		}
	}
	return kept
}

// IsFull reports whether nothing more is added.
func (u *PrefetchSet) IsFull() bool {
	return len(u.Seeks) >= prefetchMax || u.steps >= prefetchStepsMax
}

// Passed returns how many cached keys and entries of the engine were looked at to find Seeks.
func (u *PrefetchSet) Passed() int { return u.cached + u.steps }

// add adds a seek, which it keeps, unless it has that already. It returns its index.
func (u *PrefetchSet) add(seek []byte) int {
	if u.index == nil {
		u.index, u.newest = map[string]int{}, map[int]*newestRead{}
	}
	i, has := u.index[string(seek)]
	if !has {
		i = len(u.Seeks)
		u.Seeks, u.index[string(seek)] = append(u.Seeks, seek), i
	}
	return i
}

// addKey adds the version of a key at a revision, unless derived has it.
func (u *PrefetchSet) addKey(derived *Derived, key []byte, at kv.Revision, withValue bool) {
	if _, _, known := derived.lookup(key, at, withValue); known {
		u.cached++
		return
	}
	if u.IsFull() {
		return
	}
	i := u.add(keyspace.VersionKey(nil, key, min(at, kv.RevisionMax)))
	if n := u.newest[i]; n != nil {
		n.withValue = n.withValue || withValue
	} else if derived.seesNewest(at) {
		u.newest[i] = &newestRead{derived: derived, withValue: withValue, v: version{key: key}}
	}
}

// AddTxn adds the single keys within a range that a transaction names, in any branch.
func (u *PrefetchSet) AddTxn(derived *Derived, req *kv.TxnRequest, within kv.Range) {
	reads, writes := Footprint(req)
	for _, r := range append(reads, writes...) {
		if r.IsPoint() && within.Contains(r.Start) {
			u.addKey(derived, r.Start, newest, false)
		}
	}
	for _, r := range appendValuesRead(nil, req) {
		if r.IsPoint() && within.Contains(r.Start) {
			u.addKey(derived, r.Start, newest, true)
		}
	}
}

// appendValuesRead appends the ranges whose newest values a transaction needs if its compares
// hold. They mostly do, and each update of Kubernetes has a get for the other case.
func appendValuesRead(to []kv.Range, req *kv.TxnRequest) []kv.Range {
	for i := range req.Compares {
		if c := &req.Compares[i]; c.Target == kv.CompareValue {
			to = append(to, c.Keys())
		}
	}
	for _, op := range req.Success {
		switch {
		case op.Range != nil && op.Range.Revision == 0 && needsValues(op.Range):
			to = append(to, op.Range.Range)
		case op.Put != nil && (op.Put.PrevKV || op.Put.IgnoreValue):
			to = append(to, kv.PointRange(op.Put.Key))
		case op.Delete != nil && op.Delete.PrevKV:
			to = append(to, op.Delete.Range)
		case op.Txn != nil:
			to = appendValuesRead(to, op.Txn)
		}
	}
	return to
}

// AddRange adds what a range request reads: its key, or the long values of its first keys.
func (u *PrefetchSet) AddRange(r engine.Reader, derived *Derived, req *kv.RangeRequest) {
	at := cmp.Or(req.Revision, newest)
	switch {
	case req.IsPoint():
		u.addKey(derived, req.Start, at, needsValues(req))
		return
	case req.Empty() || req.Reverse || !needsValues(req):
		return
	case u.ValueBytes > 0 && u.ValueBytes < engine.ApartBytes/2:
		return // long values are rare, and looking for them would cost a quarter of a page
	}
	left := cmp.Or(req.Limit, prefetchMax)
	var past []byte
	u.walk(r, keyspace.VersionSpan(req.Range), func(it engine.Iterator, long *longValues) bool {
		prefix, rev, err := keyspace.SplitVersionKey(it.Key())
		if err != nil || rev > at {
			return err == nil && it.Next()
		}
		long.take(it)
		left--
		past = keyspace.AfterVersions(append(past[:0], prefix...))
		return left > 0 && it.NextUserKey(past)
	})
}

// AddSpan adds the first long values in a span of versions, old ones too. It returns the
// first key that it has not looked at, nil if there is none.
func (u *PrefetchSet) AddSpan(r engine.Reader, span keyspace.Span) (next []byte) {
	return u.walk(r, span, func(it engine.Iterator, long *longValues) bool {
		long.take(it)
		return it.Next()
	})
}

// longValues collects the long values of a walk.
type longValues struct {
	set *PrefetchSet
	// bytes is their size. short counts the values since the last of them.
	bytes, short int
}

func (l *longValues) take(it engine.Iterator) {
	if it.ValueBytes() < engine.ApartBytes {
		l.short++
		return
	}
	l.short, l.bytes = 0, l.bytes+it.ValueBytes()
	l.set.add(bytes.Clone(it.Key()))
}

// walk calls step, which moves the iterator, until that reports false or there are enough
// values. In the latter case it returns the next key.
func (u *PrefetchSet) walk(
	r engine.Reader, span keyspace.Span, step func(engine.Iterator, *longValues) bool,
) (next []byte) {
	it, err := r.NewIter(span.Start, span.End)
	if err != nil {
		return nil
	}
	defer func() { _ = it.Close() }()
	long := longValues{set: u}
	for on := it.First(); on; on = step(it, &long) {
		if u.steps++; u.IsFull() || long.short >= shortInARow || long.bytes >= PrefetchBytesMax {
			return bytes.Clone(it.Key())
		}
	}
	return nil
}

// AddHistory adds the versions that s.Next reads, and if withPrev those before them.
func (u *PrefetchSet) AddHistory(r engine.Reader, s *HistoryIter, withPrev bool) {
	entries, size := 0, 0
	for entry, err := range s.entries(r, s.UpTo) {
		u.steps++
		if entries++; err != nil || entries > s.EntriesMax || size >= s.BytesMax || u.IsFull() {
			return
		}
		if !s.Keys.Contains(entry.key) {
			continue
		}
		size += u.ValueBytes
		u.addKey(nil, entry.key, entry.rev, true)
		if withPrev {
			u.addKey(nil, entry.key, entry.rev-1, true)
		}
	}
}
