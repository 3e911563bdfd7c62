package mvcc

import (
	"bytes"
	"encoding/binary"

	"github.com/tidwall/btree"

	"github.com/miruvor/miruvor/internal/kv"
)

// Beside its own bytes, a key takes windowKeyBytes in a sweepWindow, and each of its entries
// storedEntryBytes in the engine.
const (
	windowKeyBytes   = 112
	storedEntryBytes = 24
)

// sweepWindow holds a stretch of a history, and returns its entries in the order of their keys.
// Its zero value is empty.
type sweepWindow struct {
	keys *btree.BTreeG[*keyEntries]
	// entries counts all that were added. They take bytes of memory, and stored in the engine.
	entries, bytes, stored int
	// pivot and hint serve the search for a key.
	pivot keyEntries
	hint  btree.PathHint
}

// keyEntries are the entries of one key, the oldest first.
type keyEntries struct {
	key []byte
	// places has two uvarints for each: how far its revision is above the one before, and its sub.
	places []byte
	// added and taken are the revisions of the last entry that was added, and taken.
	added, taken kv.Revision
}

// add copies an entry. It must be newer than all others of its key.
func (w *sweepWindow) add(e historyEntry) {
	if w.keys == nil {
		w.keys = btree.NewBTreeGOptions(func(a, b *keyEntries) bool {
			return bytes.Compare(a.key, b.key) < 0
		}, btree.Options{NoLocks: true})
	}
	w.pivot.key = e.key
	k, found := w.keys.GetHint(&w.pivot, &w.hint)
	if !found {
		k = &keyEntries{key: bytes.Clone(e.key)}
		w.keys.SetHint(k, &w.hint)
		w.bytes += windowKeyBytes + len(k.key)
	}
	before := cap(k.places)
	k.places = binary.AppendUvarint(k.places, uint64(e.rev-k.added))
	k.places = binary.AppendUvarint(k.places, uint64(e.sub))
	k.added = e.rev
	w.entries, w.bytes = w.entries+1, w.bytes+cap(k.places)-before
	w.stored += storedEntryBytes + len(e.key)
}

func (w *sweepWindow) isEmpty() bool { return w.keys == nil || w.keys.Len() == 0 }

// take removes up to most of the oldest entries of the lowest key, and appends them to list. The
// window must not be empty.
func (w *sweepWindow) take(list []historyEntry, most int) []historyEntry {
	k, _ := w.keys.Min()
	for ; most > 0 && len(k.places) > 0; most-- {
		above, n := binary.Uvarint(k.places)
		sub, m := binary.Uvarint(k.places[n:])
		k.places, k.taken = k.places[n+m:], k.taken+kv.Revision(above)
		list = append(list, historyEntry{rev: k.taken, sub: uint32(sub), key: k.key})
	}
	if len(k.places) == 0 {
		w.keys.PopMin()
	}
	return list
}

// takenBelow returns a revision below which all entries are taken, 0 if that is not known: while
// several keys are left.
func (w *sweepWindow) takenBelow() kv.Revision {
	if k, _ := w.keys.Min(); w.keys.Len() == 1 {
		return k.taken
	}
	return 0
}
