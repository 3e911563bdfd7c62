package pebble

import (
	"bytes"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// prefixOptions are for reads of one prefix, most of which the filters answer. Pebble
// copies them.
var prefixOptions = pebble.IterOptions{UseL6Filters: true}

func (e *Engine) get(r pebble.Reader, key []byte) ([]byte, error) {
	if !wellFormed(key) {
		return nil, engine.ErrNotFound
	}
	value, closer, err := r.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, engine.ErrNotFound
	}
	if err != nil {
		return nil, wrapKey(e.events.valueDamage(err), "get", key)
	}
	out := append([]byte{}, value...) // this clears no memory first
	return out, wrapKey(closer.Close(), "get", key)
}

func (e *Engine) seekPrefix(
	r pebble.Reader, prefix, seek []byte,
) (key, value []byte, err error) {
	if err := engine.CheckSeekPrefix(prefix, seek); err != nil {
		return nil, nil, err
	}
	options := &prefixOptions
	filtered := isVersionPrefix(prefix) && split(seek) == len(prefix)
	if !filtered {
		options = &pebble.IterOptions{UpperBound: align(kv.PrefixRange(prefix).End)}
	}
	it, err := r.NewIter(options)
	if err != nil {
		return nil, nil, wrapKey(err, "seek", seek)
	}
	found := false
	if filtered {
		found = it.SeekPrefixGE(seek)
	} else {
		found = it.SeekGE(align(seek))
	}
	key, value, err = copyAndClose(it, found)
	if err == engine.ErrNotFound { // usual, and asking whether it is damage takes longer
		return nil, nil, err
	}
	return key, value, wrapKey(e.events.valueDamage(err), "seek", seek)
}

// longBytes is the length from which on a value is copied apart from its key: that saves
// clearing the memory first.
const longBytes = 1 << 10

// copyAndClose copies the pair that it stands at, if found, and closes it.
func copyAndClose(it *pebble.Iterator, found bool) (key, value []byte, err error) {
	if !found {
		if err := it.Close(); err != nil {
			return nil, nil, err
		}
		return nil, nil, engine.ErrNotFound
	}
	k := it.Key()
	v, err := it.ValueAndErr()
	if err != nil {
		return nil, nil, errors.Join(err, it.Close())
	}
	if len(v) >= longBytes {
		key, value = bytes.Clone(k), bytes.Clone(v)
		return key, value, it.Close()
	}
	buf := make([]byte, len(k)+len(v))
	copy(buf, k)
	copy(buf[len(k):], v)
	return buf[:len(k):len(k)], buf[len(k):], it.Close()
}

func (e *Engine) newIter(r pebble.Reader, lower, upper []byte) (engine.Iterator, error) {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: align(lower), UpperBound: align(upper)})
	if err != nil {
		return nil, wrapKey(err, "iterate from", lower)
	}
	return iterator{Iterator: it, events: e.events}, nil
}

// iterator is Pebble's, with keys aligned and errors translated. Pebble forgets an error at the
// next seek, so a failed iterator does not seek.
type iterator struct {
	*pebble.Iterator
	events *events
}

func (i iterator) ok() bool { return i.Iterator.Error() == nil }

func (i iterator) First() bool { return i.ok() && i.Iterator.First() }

func (i iterator) Last() bool { return i.ok() && i.Iterator.Last() }

func (i iterator) SeekGE(key []byte) bool { return i.ok() && i.Iterator.SeekGE(align(key)) }

func (i iterator) SeekLT(key []byte) bool { return i.ok() && i.Iterator.SeekLT(align(key)) }

func (i iterator) NextUserKey(past []byte) bool {
	if key := i.Key(); split(key) == len(key) {
		return i.SeekGE(past)
	}
	return i.ok() && i.NextPrefix()
}

func (i iterator) SetBounds(lower, upper []byte) {
	if i.ok() {
		i.Iterator.SetBounds(align(lower), align(upper))
	}
}

func (i iterator) ValueBytes() int {
	value := i.LazyValue()
	return value.Len()
}

func (i iterator) Error() error {
	return wrap(i.events.valueDamage(i.Iterator.Error()), "iterate")
}

func (i iterator) Close() error {
	return wrap(i.events.valueDamage(i.Iterator.Close()), "iterate")
}

// snapshot implements engine.Snapshot.
type snapshot struct {
	engine   *Engine
	snapshot *pebble.Snapshot
}

func (s snapshot) Get(key []byte) ([]byte, error) {
	return s.engine.get(s.snapshot, key)
}

func (s snapshot) SeekPrefix(prefix, seek []byte) (key, value []byte, err error) {
	return s.engine.seekPrefix(s.snapshot, prefix, seek)
}

func (s snapshot) NewIter(lower, upper []byte) (engine.Iterator, error) {
	return s.engine.newIter(s.snapshot, lower, upper)
}

// Close does not wait for Pebble, which looks for compactions then, and first waits until its
// manifest is synced.
func (s snapshot) Close() error {
	s.engine.closingSnapshots.Go(func() {
		if err := s.snapshot.Close(); err != nil {
			s.engine.events.log.Error("a snapshot of the engine was not closed", "error", err)
		}
	})
	return nil
}
