package mvcc

import (
	"bytes"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// smallestPart is the least share of a range on either side of its middle, so that
// neither part soon grows as large as the range was.
const smallestPart = 4

// An engine estimates by blocks, and one block may refer to hundreds of long values. So a range
// of a few blocks is walked.
const (
	// fewBlocks is how many times a range may be as large as the blocks at its borders.
	fewBlocks = 4
	// fewBytesMax bounds the keys and short values of such a walk.
	fewBytesMax = 64 << 10
	// An estimate below estimateSmall is not worth one: a node may have thousands of such shards.
	estimateSmall = 1 << 20
)

// Bytes estimates the space that the versions of a range of keys take in an engine.
func Bytes(e engine.Engine, keys kv.Range) (int64, error) {
	n, err := estimate(e, keys)
	if err != nil || !isCoarse(e, n, keys.Start, keys.End) {
		return n, err
	}
	few, err := walkFew(e, keys)
	if few != nil {
		n = min(n, few.below(nil))
	}
	return n, err
}

func estimate(e engine.Engine, keys kv.Range) (int64, error) {
	n, err := e.SpanBytes(engine.Span(keyspace.VersionSpan(keys)))
	return int64(n), err
}

// isCoarse reports whether the blocks of some keys make up much of an estimate.
func isCoarse(e engine.Engine, total int64, keys ...[]byte) bool {
	return total >= estimateSmall && slices.ContainsFunc(keys, func(key []byte) bool {
		block, err := estimate(e, kv.PointRange(key))
		return err == nil && len(key) > 0 && fewBlocks*block >= total
	})
}

// versionSizes are the sizes of all versions of a range, before any compression.
type versionSizes []versionSize

type versionSize struct {
	key   []byte
	bytes int64
}

// walkFew returns the sizes of a range's versions, nil if there are too many.
func walkFew(e engine.Reader, keys kv.Range) (versionSizes, error) {
	span := keyspace.VersionSpan(keys)
	it, err := e.NewIter(span.Start, span.End)
	if err != nil {
		return nil, err
	}
	few, walked := versionSizes{}, 0
	for more := it.First(); more && err == nil && walked <= fewBytesMax; more = it.Next() {
		var key []byte
		key, _, err = keyspace.ParseVersionKey(it.Key())
		few = append(few, versionSize{bytes.Clone(key), int64(len(it.Key()) + it.ValueBytes())})
		if walked += len(it.Key()); it.ValueBytes() < engine.ApartBytes {
			walked += it.ValueBytes()
		}
	}
	if err = errors.Join(err, it.Error(), it.Close()); err != nil || walked > fewBytesMax {
		return nil, err
	}
	return few, nil
}

// below returns the size of the keys before end, or of all if that is nil.
func (few versionSizes) below(end []byte) (n int64) {
	for _, v := range few {
		if end == nil || bytes.Compare(v.key, end) < 0 {
			n += v.bytes
		}
	}
	return n
}

// Middle returns the stored key that best halves the space of a range of keys; nil if one
// part would have less than a quarter, as when one key takes most of it. It bisects the
// range, with a few seeks and one estimate for each step, and may block on the disk.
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
	// few has all versions of the range, or is nil if there are many.
	few versionSizes
	err error
}

func (b *bisection) middle() (middle []byte) {
	total, first := b.below(b.keys.End), b.key(b.it.First())
	if b.err == nil && isCoarse(b.engine, total, first, b.key(b.it.Last())) {
		b.few, b.err = walkFew(b.engine, b.keys)
		total = b.below(b.keys.End)
	}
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
		if key == nil || bytes.Equal(key, first) {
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
	if b.few != nil {
		return b.few.below(end)
	}
	n, err := estimate(b.engine, kv.Range{Start: b.keys.Start, End: end})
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
