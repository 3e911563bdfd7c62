package mvcc

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// longReader reads the values that a lazy scan of keys has left out. It uses one iterator
// for all of them, which finds a neighbor much faster than a new one would.
type longReader struct {
	layers *layers
	keys   kv.Range
	iter   engine.Iterator // nil before the first value
	target []byte
}

// complete reads the value of a bare version. The value lasts.
func (r *longReader) complete(v *version) (err error) {
	if r.iter == nil {
		span := keyspace.VersionSpan(r.keys)
		if r.iter, err = r.layers.reader.NewIter(span.Start, span.End); err != nil {
			return err
		}
	}
	r.target = keyspace.VersionKey(r.target[:0], v.key, v.mod)
	if !r.iter.SeekGE(r.target) || !bytes.Equal(r.iter.Key(), r.target) {
		return cmp.Or(r.iter.Error(),
			fmt.Errorf("%w: %q at %v was there and is gone", kv.ErrCorrupt, v.key, v.mod))
	}
	if v.Version, err = keyspace.ParseVersion(r.iter.Value()); err != nil {
		return cmp.Or(r.iter.Error(), fmt.Errorf("%q at %v: %w", v.key, v.mod, err))
	}
	v.Value, v.bare, v.lasting = bytes.Clone(v.Value), false, true
	return nil
}

func (r *longReader) close() error {
	if r.iter == nil {
		return nil
	}
	return r.iter.Close()
}
