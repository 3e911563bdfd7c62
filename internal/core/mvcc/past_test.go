package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

const replacedKeys = 100

// replacedLongValues has written each key at the revisions 2, 3 and 4.
func replacedLongValues(t *testing.T) engine.Engine {
	e := memory.New()
	b := e.NewBatch()
	for rev := kv.Revision(2); rev <= 4; rev++ {
		writes := make([]Write, replacedKeys)
		for i := range writes {
			writes[i] = Write{
				Key: fmt.Appendf(nil, "%03d", i), Create: 2, Version: int64(rev - 1),
				Value: bytes.Repeat([]byte{byte(rev)}, engine.ApartBytes),
			}
		}
		if err := Apply(b, nil, testShard, rev, writes); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	return e
}

var withRanges = CacheBounds{BytesMax: 1 << 20, ValueBytesMax: 1 << 16, RangeBytesMax: 1 << 20}

// A list of old keys reads each replaced long value once, and has the same answer from then on.
func TestOldKeysReadLongValuesOnce(t *testing.T) {
	e, d := replacedLongValues(t), caching(withRanges, 4)
	for _, step := range []struct {
		req    kv.RangeRequest
		values int
	}{
		{kv.RangeRequest{KeysOnly: true}, replacedKeys},
		{kv.RangeRequest{KeysOnly: true, Revision: 2}, replacedKeys - lookupsFree},
		{kv.RangeRequest{KeysOnly: true, Revision: 3}, replacedKeys - lookupsFree},
		{kv.RangeRequest{KeysOnly: true, Revision: 2}, 0},
		{kv.RangeRequest{KeysOnly: true, Revision: 3}, 0},
		{kv.RangeRequest{Revision: 2}, replacedKeys - lookupsFree},
	} {
		reader := valueCounter{Reader: e, values: new(int)}
		got, err := View{Reader: reader, Derived: d, Current: 4}.Range(step.req)
		want, err2 := View{Reader: e, Current: 4}.Range(step.req)
		if err := errors.Join(err, err2); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v has another answer with caches: %v", step.req, err)
		}
		if *reader.values != step.values {
			t.Errorf("%+v reads %d values, want %d", step.req, *reader.values, step.values)
		}
	}
}

// A long value counts as the read of its own that it takes, for the cache that could have had it.
func TestMissesOfLongValues(t *testing.T) {
	const least = replacedKeys * cost.ReadApart * 9 / 10
	e, d := replacedLongValues(t), caching(withRanges, 4)
	for _, rev := range []kv.Revision{4, 2} {
		view := View{Reader: e, Derived: d, Current: 4}
		if _, err := view.Range(kv.RangeRequest{Revision: rev}); err != nil {
			t.Fatal(err)
		}
		use := d.points.pool.TakeUse()
		if isOld := rev < 4; use.Past >= least != isOld || use.Missed >= least == isOld {
			t.Errorf("a list at %v counts as %+v", rev, use)
		}
	}
}
