package mvcc

import (
	"bytes"
	"cmp"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
)

// Upcoming lists versions that will soon be read from the engine one by one. Its owner can
// read them before, many at a time, so that the engine has them in its cache.
//
// It is a guess, and no result depends on it. So errors only end the list: the real read
// will meet them again.
type Upcoming struct {
	// Seeks are version keys. Each stands for the newest version at or below its revision.
	Seeks [][]byte
	// ValueBytes is the expected size of a value, where it can't be known without reading it.
	ValueBytes int
}

const (
	// upcomingMax bounds the versions of an Upcoming, and the steps to find those of a range.
	upcomingMax = 1024
	// upcomingBytesMax bounds the values of one range, far below the engine's cache.
	upcomingBytesMax = 4 << 20
	// ApartBytes is the length from which on a value takes a read of its own. Shorter ones lie
	// with their neighbors, and a range reads them in sequence.
	ApartBytes = 4 << 10
	// shortInARow short values end the search for long ones.
	shortInARow = 32
)

// Prefetch reads the version of a seek, and returns its size.
func Prefetch(r engine.Reader, seek []byte) int {
	prefix, _, err := keyspace.SplitVersionKey(seek)
	if err != nil {
		return 0
	}
	_, value, _ := r.SeekPrefix(prefix, seek)
	return len(value)
}

// IsFull reports whether nothing more is added.
func (u *Upcoming) IsFull() bool { return len(u.Seeks) >= upcomingMax }

// addKey adds the version of a key at a revision, unless recent has it.
func (u *Upcoming) addKey(recent *Recent, key []byte, at kv.Revision, withValue bool) {
	if _, _, known := recent.lookup(key, at, withValue); !known && !u.IsFull() {
		u.Seeks = append(u.Seeks, keyspace.VersionKey(nil, key, min(at, kv.RevisionMax)))
	}
}

// AddTxn adds the single keys within a range that a transaction names, in any branch.
func (u *Upcoming) AddTxn(recent *Recent, req *kv.TxnRequest, within kv.Range) {
	reads, writes := Footprint(req)
	var last []byte // a compare is mostly followed by a write of its key
	for _, r := range append(reads, writes...) {
		if r.IsPoint() && within.Contains(r.Start) && !bytes.Equal(r.Start, last) {
			u.addKey(recent, r.Start, newest, false)
			last = r.Start
		}
	}
}

// AddRange adds what a range request reads: its key, or the long values of its first keys.
func (u *Upcoming) AddRange(r engine.Reader, recent *Recent, req *kv.RangeRequest) {
	at := cmp.Or(req.Revision, newest)
	switch {
	case req.IsPoint():
		u.addKey(recent, req.Start, at, true)
		return
	case req.Empty() || req.Reverse || req.KeysOnly || req.CountOnly:
		return
	}
	left := cmp.Or(req.Limit, upcomingMax)
	var taken []byte
	u.addLong(r, keyspace.VersionSpan(req.Range), func(it engine.Iterator) (wanted, goOn bool) {
		prefix, rev, err := keyspace.SplitVersionKey(it.Key())
		if err != nil || rev > at || bytes.Equal(prefix, taken) {
			return false, err == nil
		}
		taken = append(taken[:0], prefix...)
		left--
		return true, left > 0
	})
}

// AddSpan adds the first long values in a span of versions, old ones too. It returns the
// first key that it has not looked at, nil if there is none.
func (u *Upcoming) AddSpan(r engine.Reader, span keyspace.Span) (next []byte) {
	return u.addLong(r, span, func(engine.Iterator) (wanted, goOn bool) { return true, true })
}

// addLong adds the first long values in a span of versions that choose wants.
func (u *Upcoming) addLong(
	r engine.Reader, span keyspace.Span, choose func(engine.Iterator) (wanted, goOn bool),
) (next []byte) {
	it, err := r.NewIter(span.Start, span.End)
	if err != nil {
		return nil
	}
	defer func() { _ = it.Close() }()
	steps, short, size := 0, 0, 0
	for on, goOn := it.First(), true; on; on = it.Next() {
		if steps++; !goOn || u.IsFull() || steps > stepsMax*upcomingMax ||
			short >= shortInARow || size >= upcomingBytesMax {
			return bytes.Clone(it.Key())
		}
		var wanted bool
		switch wanted, goOn = choose(it); {
		case !wanted:
		case it.ValueBytes() < ApartBytes:
			short++
		default:
			short, size = 0, size+it.ValueBytes()
			u.Seeks = append(u.Seeks, bytes.Clone(it.Key()))
		}
	}
	return nil
}

// AddHistory adds the versions that ReadHistory reads, and if withPrev those before them.
func (u *Upcoming) AddHistory(r engine.Reader, shard kv.ShardID, s HistoryRange, withPrev bool) {
	entries, size := 0, 0
	for entry, err := range historyFrom(r, shard, s.start(), s.UpTo+1) {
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
