package mvcc

import (
	"bytes"
	"hash/crc32"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
)

// pointTable is one generation of a PointCache. Only its values are objects of their own, so the
// garbage collector does next to nothing for a key. The zero value is empty.
type pointTable struct {
	// places has the index of an entry by the hash of its key. Of two keys with one hash, the later
	// displaces the earlier.
	places  map[uint32]uint32
	entries []pointEntry
	// keys has the keys of all entries, one after the other.
	keys []byte
}

// pointEntry is a key's newest version; found is false if it never had one. read means
// that its value was read or, unless that is long, an earlier one.
type pointEntry struct {
	keyspace.Version
	mod               kv.Revision
	keyAt, keyBytes   uint32
	bare, found, read bool
}

// version returns the version of an entry, which shares key.
func (e *pointEntry) version(key []byte) version {
	return version{key: key, mod: e.mod, Version: e.Version, bare: e.bare, lasting: true}
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// hashOf has no seed, so that the simulator's runs are repeatable.
func hashOf(key []byte) uint32 { return crc32.Checksum(key, castagnoli) }

func (t *pointTable) len() int { return len(t.places) }

// isSparse reports whether most entries were taken.
func (t *pointTable) isSparse() bool { return 2*t.len() < len(t.entries) }

// get returns nil, or an entry that is valid until the next add.
func (t *pointTable) get(hash uint32, key []byte) *pointEntry {
	if i, ok := t.places[hash]; ok {
		if e := &t.entries[i]; bytes.Equal(t.keys[e.keyAt:][:e.keyBytes], key) {
			return e
		}
	}
	return nil
}

// add adds a key that the table lacks. Its entry is valid until the next add.
func (t *pointTable) add(hash uint32, key []byte, e pointEntry) *pointEntry {
	if t.places == nil {
		t.places = map[uint32]uint32{}
	}
	e.keyAt, e.keyBytes = uint32(len(t.keys)), uint32(len(key))
	t.places[hash] = uint32(len(t.entries))
	t.entries, t.keys = append(t.entries, e), append(t.keys, key...)
	return &t.entries[len(t.entries)-1]
}

// take removes a key, and returns its entry.
func (t *pointTable) take(hash uint32, key []byte) (taken pointEntry, ok bool) {
	e := t.get(hash, key)
	if e == nil {
		return taken, false
	}
	delete(t.places, hash)
	taken, *e = *e, pointEntry{}
	return taken, true
}
