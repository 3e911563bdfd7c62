package kvfake

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// history is every version of every key.
type history struct {
	// keys has the keys with versions, sorted.
	keys []string
	// versions has the versions of each key, the oldest first.
	versions map[string][]version
	// changes are all versions in the order in which they were written.
	changes []version
}

// version is a key at its ModRevision: a value or a tombstone.
type version struct {
	kv.KeyValue
	deleted bool
}

// get returns the version of key at revision, nil if there is none.
func (h *history) get(key string, revision kv.Revision) *kv.KeyValue {
	for _, v := range slices.Backward(h.versions[key]) {
		if v.ModRevision > revision {
			continue
		}
		if v.deleted {
			return nil
		}
		return &v.KeyValue
	}
	return nil
}

// scan returns the versions of a range at revision, in ascending order. They share
// their slices with the history.
func (h *history) scan(keys kv.Range, revision kv.Revision) []kv.KeyValue {
	var found []kv.KeyValue
	first, _ := slices.BinarySearch(h.keys, string(keys.Start))
	for _, key := range h.keys[first:] {
		if !keys.Contains([]byte(key)) {
			break
		}
		if kv := h.get(key, revision); kv != nil {
			found = append(found, *kv)
		}
	}
	return found
}

// add adds a version. It replaces the one that its key has at the same revision.
func (h *history) add(v version) {
	key := string(v.Key)
	if old := h.versions[key]; len(old) > 0 && old[len(old)-1].ModRevision == v.ModRevision {
		changes := h.since(v.ModRevision)
		i := slices.IndexFunc(changes, func(c version) bool { return string(c.Key) == key })
		old[len(old)-1], changes[i] = v, v
		return
	}
	if i, found := slices.BinarySearch(h.keys, key); !found {
		h.keys = slices.Insert(h.keys, i, key)
	}
	h.versions[key] = append(h.versions[key], v)
	h.changes = append(h.changes, v)
}

// since returns the changes at revision and above, in their order. The result
// shares its slices with the history.
func (h *history) since(revision kv.Revision) []version {
	first, _ := slices.BinarySearchFunc(h.changes, revision,
		func(v version, revision kv.Revision) int { return cmp.Compare(v.ModRevision, revision) })
	return h.changes[first:]
}

// compact removes versions that no read at revision or above returns, and the changes
// below revision.
func (h *history) compact(revision kv.Revision) {
	for key, versions := range h.versions {
		// Of the versions at or below revision, only the last is needed, and only if it
		// is a value.
		first := 0
		for i, v := range versions {
			if v.ModRevision > revision {
				break
			}
			first = i
			if v.deleted {
				first = i + 1
			}
		}
		h.versions[key] = versions[first:]
	}
	h.changes = slices.Clone(h.since(revision))
	h.keys = slices.DeleteFunc(h.keys, func(key string) bool {
		empty := len(h.versions[key]) == 0
		if empty {
			delete(h.versions, key)
		}
		return empty
	})
}

func clone(kv kv.KeyValue) kv.KeyValue {
	kv.Key = bytes.Clone(kv.Key)
	kv.Value = bytes.Clone(kv.Value)
	return kv
}
