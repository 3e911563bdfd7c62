package mvcc

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// ownWrites has the writes of the transaction under evaluation.
type ownWrites struct {
	rev    kv.Revision
	writes []Write
	// order has indexes of writes, sorted by key. It is updated at the next lookup,
	// which a transaction of one write never needs.
	order []int32
}

// add appends a write. Each key may be written only once.
func (o *ownWrites) add(w Write) error {
	if _, found := o.find(w.Key); found {
		return fmt.Errorf("%w: %q is written twice", kv.ErrDuplicateKey, w.Key)
	}
	o.writes = append(o.writes, w)
	return nil
}

func (o *ownWrites) lookup(key []byte) (version, bool) {
	i, found := o.find(key)
	if !found {
		return version{}, false
	}
	return o.version(i), true
}

// version returns the i-th write in key order.
func (o *ownWrites) version(i int) version {
	return inFlight(&o.writes[o.order[i]], o.rev)
}

// find returns the index of key in key order, or where it would be.
func (o *ownWrites) find(key []byte) (i int, found bool) {
	for len(o.order) < len(o.writes) {
		next := int32(len(o.order))
		i, _ := o.search(o.writes[next].Key)
		o.order = slices.Insert(o.order, i, next)
	}
	return o.search(key)
}

func (o *ownWrites) search(key []byte) (i int, found bool) {
	if n := len(o.order); n > 0 && bytes.Compare(o.writes[o.order[n-1]].Key, key) < 0 {
		return n, false // long lists of writes mostly ascend
	}
	return slices.BinarySearchFunc(o.order, key, func(i int32, key []byte) int {
		return bytes.Compare(o.writes[i].Key, key)
	})
}
