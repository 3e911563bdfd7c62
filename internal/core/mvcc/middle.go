package mvcc

import (
	"bytes"
	"errors"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// smallestPart is the least share of a range on either side of its middle, so that
// neither part soon grows as large as the range was.
const smallestPart = 4

// Bytes returns the space that the versions of a range of keys take in an engine. It may block on
// the disk.
func Bytes(e engine.Engine, keys kv.Range) (int64, error) {
	n, err := e.MeasureSpan(engine.Span(keyspace.VersionSpan(keys)))
	return int64(n), err
}

// Middle returns the stored key that best halves the space of a range of keys; nil if one
// part would have less than a quarter, as when one key takes most of it. It bisects the
// range, with a few seeks and one measurement for each step, and may block on the disk. A key is
// cut at kv.ShortKeyBytes, since every shard map will have it.
func Middle(e engine.Engine, keys kv.Range) ([]byte, error) {
	span := keyspace.VersionSpan(keys)
	it, err := e.NewIter(span.Start, span.End)
	if err != nil {
		return nil, err
	}
	b := bisection{engine: e, it: it, keys: keys}
	middle := b.middle()
	if err := errors.Join(b.err, it.Error(), it.Close()); err != nil {
		return nil, err
	}
	return middle, nil
}

// bisection looks for the middle of a range. After an error its results mean nothing.
type bisection struct {
	engine engine.Engine
	it     engine.Iterator
	keys   kv.Range
	err    error
}

func (b *bisection) middle() (middle []byte) {
	total, first := b.below(b.keys.End), b.key(b.it.First())
	// The byte that halves the range is in the versions of a key from low to high.
	low, high := first, b.key(b.it.Last())
	for b.err == nil && low != nil && bytes.Compare(low, high) < 0 {
		at := keyspace.VersionPrefix(nil, between(low, high))
		if key := b.key(b.it.SeekGE(at)); b.below(key) <= total/2 {
			low = key
		} else {
			high = b.key(b.it.SeekLT(at))
		}
	}
	next := b.key(b.it.SeekGE(keyspace.AfterVersions(keyspace.VersionPrefix(nil, low))))
	least := max(total/smallestPart, 1)
	for _, key := range [][]byte{low, next} {
		if key = key[:min(len(key), kv.ShortKeyBytes)]; bytes.Compare(key, first) <= 0 {
			continue
		}
		if part := b.below(key); min(part, total-part) >= least {
			middle, least = key, min(part, total-part)
		}
	}
	return middle
}

// below returns the space of the range's keys before end.
func (b *bisection) below(end []byte) int64 {
	n, err := Bytes(b.engine, kv.Range{Start: b.keys.Start, End: end})
	b.err = errors.Join(b.err, err)
	return n
}

// key returns the key to which the iterator has moved, nil if it has found none.
func (b *bisection) key(found bool) []byte {
	if !found {
		return nil
	}
	key, _, err := keyspace.ParseVersionKey(b.it.Key())
	b.err = errors.Join(b.err, err)
	return bytes.Clone(key)
}

// between returns a key above low and not above high: halfway in the first byte that differs.
func between(low, high []byte) []byte {
	i := 0
	for i < len(low) && low[i] == high[i] {
		i++
	}
	from := 0
	if i < len(low) {
		from = int(low[i]) + 1
	}
	return append(high[:i:i], byte((from+int(high[i]))/2))
}
