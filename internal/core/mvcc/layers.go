package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"sync"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// version is a version of a key, from any layer.
type version struct {
	key []byte
	mod kv.Revision
	keyspace.Version
	// bare means that Value was left out, and lasting that Value never changes, so that
	// responses may share it.
	bare, lasting bool
}

// keyValue returns v for a response, with its own copy of the bytes.
func (v *version) keyValue() kv.KeyValue {
	pair := v.shared()
	pair.Key, pair.Value = bytes.Clone(v.key), bytes.Clone(v.Value)
	return pair
}

// shared returns v as a pair that shares its bytes.
func (v *version) shared() kv.KeyValue {
	return kv.KeyValue{
		Key: v.key, Value: v.Value, CreateRevision: v.Create, ModRevision: v.mod,
		Version: v.Count, Lease: v.Lease,
	}
}

// versionOf undoes shared.
func versionOf(p *kv.KeyValue) version {
	return version{key: p.Key, mod: p.ModRevision, Version: keyspace.Version{
		Value: p.Value, Create: p.CreateRevision, Count: p.Version, Lease: p.Lease,
	}}
}

// inFlight returns the version that a write creates.
func inFlight(w *Write, mod kv.Revision) version {
	return version{key: w.Key, mod: mod, Version: w.stored()}
}

// layers is the state that a read sees, from top to bottom. Only the engine is
// required.
type layers struct {
	own     *ownWrites
	overlay *Overlay
	reader  engine.Reader
	derived *Derived
	// counts, if set, has the number of live keys in reader.
	counts *rangestat.Index
	// at is the highest visible revision.
	at kv.Revision
	// deleted makes scan yield deleted keys too, and as such those that were created after at.
	// It is for callers that read in parts: these take as long to pass as live ones.
	deleted bool
	// bare makes scan leave out long values, for callers that need only the keys.
	bare bool
	// counting does the same, but uses the cache of ranges. It may be set during a scan.
	counting bool
	// lazy makes scan leave out values that need a read each. A longReader reads them.
	lazy bool
	// keysOnly tells that the caller of a lazy scan will not want those values.
	keysOnly bool
	// cleared are ranges that are empty below the overlay from a revision on.
	cleared []Cleared
	// last caches the last engine lookup, if set.
	last    *lookupCache
	scratch *scratch
	budget  *budget
}

// lookupCache caches the last engine lookup: a compare on a key is mostly followed by a
// put.
type lookupCache struct {
	v            version
	known, found bool
}

// live returns the visible version of key unless it is deleted. Its slices may be
// shared, so callers must not change them.
//
// Callers that need no value say so: then the value may be missing, and a long one is
// not read.
func (l *layers) live(key []byte, withValue bool) (v version, live bool, err error) {
	v, found, err := l.lookup(key, withValue)
	return v, found && !v.Tombstone, err
}

// lookup returns the visible version of key, including a tombstone.
func (l *layers) lookup(key []byte, withValue bool) (v version, found bool, err error) {
	if l.own != nil {
		if v, found = l.own.lookup(key); found {
			return v, true, nil
		}
	}
	if l.overlay != nil {
		if c := l.overlay.chain(key); c != nil {
			if link := c.visible(l.at); link != nil {
				return inFlight(link.write, link.proposal.rev), true, nil
			}
		}
	}
	return l.stored(key, withValue)
}

// lastWrite returns the revision of a key's last put or deletion, 0 if none is known.
func (l *layers) lastWrite(key []byte) (kv.Revision, error) {
	uncached := *l // the caches know that a key is missing, but not since when
	uncached.derived, uncached.last, uncached.cleared = nil, nil, nil
	v, live, err := uncached.live(key, false)
	for _, c := range l.cleared {
		if live && c.Contains(key) && v.mod < c.Revision && c.Revision <= l.at {
			return c.Revision, err // its tombstone is not written yet
		}
	}
	return v.mod, err
}

// stored looks key up in the engine, or in the cached last lookup.
func (l *layers) stored(key []byte, withValue bool) (v version, found bool, err error) {
	if len(l.cleared) > 0 && l.isCleared(key) {
		return version{key: key}, false, nil
	}
	if l.last == nil {
		return l.seek(key, withValue)
	}
	if l.last.known && bytes.Equal(l.last.v.key, key) && !(withValue && l.last.v.bare) {
		return l.last.v, l.last.found, nil
	}
	v, found, err = l.seek(key, withValue)
	*l.last = lookupCache{v: v, known: err == nil, found: found}
	return v, found, err
}

func (l *layers) seek(key []byte, withValue bool) (v version, found bool, err error) {
	if v, found, known := l.derived.lookup(key, l.at, withValue); known {
		return v, found, nil
	}
	if v, found, err = l.read(key); err == nil && l.derived.seesNewest(l.at) {
		l.derived.points.learn(v, found, withValue)
	}
	return v, found, err
}

// read looks key up in the engine.
func (l *layers) read(key []byte) (v version, found bool, err error) {
	seek := keyspace.VersionPrefix(l.scratch.key[:0], key)
	prefix := seek
	if l.at != newest {
		seek = keyspace.AppendRevision(seek, l.at)
	}
	l.scratch.key = seek
	v, found, err = readVersion(l.reader, key, prefix, seek)
	l.derived.noteMiss(&v)
	return v, found, err
}

// readVersion returns the first version of key from seek on. prefix is that of its versions.
func readVersion(r engine.Reader, key, prefix, seek []byte) (v version, found bool, err error) {
	v.key = key
	storedKey, value, err := r.SeekPrefix(prefix, seek)
	if errors.Is(err, engine.ErrNotFound) {
		return v, false, nil
	}
	if err != nil {
		return v, false, err
	}
	if _, v.mod, err = keyspace.SplitVersionKey(storedKey); err != nil {
		return v, false, err
	}
	if v.Version, err = keyspace.ParseVersion(value); err != nil {
		return v, false, fmt.Errorf("%q at %v: %w", key, v.mod, err)
	}
	v.lasting = true
	return v, true, nil
}

// scratch has buffers for keys and the heads of versions on their way to the engine. They
// escape through its interface, so each call would allocate them otherwise.
type scratch struct {
	key, head []byte
	// budget limits the current call.
	budget budget
}

// scratchBytesMax is the largest buffer to keep for the next call.
const scratchBytesMax = 64 << 10

var scratches = sync.Pool{New: func() any { return new(scratch) }}

func getScratch() *scratch {
	return scratches.Get().(*scratch)
}

func (s *scratch) release() {
	if cap(s.key) <= scratchBytesMax {
		scratches.Put(s)
	}
}
