package mvcc

import (
	"bytes"
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// FuzzPart: a decoded part encodes to the same bytes, unless they had lengths in more
// bytes than necessary; and if the part fits a revision, its versions can be read.
func FuzzPart(f *testing.F) {
	f.Add(AppendPart(nil, &Part{
		Writes: []Write{
			{Key: []byte("a"), Value: []byte("v"), Create: 3, Version: 2, Lease: 7, PrevLease: 8},
			{Key: []byte("b"), Tombstone: true},
		},
		Subs: []uint32{0, 300},
	}), int64(9))
	f.Add([]byte{0}, int64(2))
	f.Add([]byte{1, 1, 'k', 1, 1, 0xff, 0xff, 0xff, 0xff, 0x0f}, int64(1))
	f.Fuzz(func(t *testing.T, data []byte, rev int64) {
		part, err := DecodePart(data)
		if err != nil {
			if !errors.Is(err, kv.ErrCorrupt) {
				t.Fatal(err)
			}
			return
		}
		encoded := AppendPart(nil, &part)
		again, err := DecodePart(encoded)
		if err != nil || !bytes.Equal(AppendPart(nil, &again), encoded) ||
			len(encoded) > len(data) {
			t.Fatalf("%x is encoded as %x, %v", data, encoded, err)
		}
		applyPart(t, part, kv.Revision(rev))
	})
}

// FuzzBatch: the offsets of a decoded batch ascend, and it is decoded alike after encoding.
func FuzzBatch(f *testing.F) {
	part := Part{Writes: []Write{{Key: []byte("b"), Tombstone: true}}, Subs: []uint32{3}}
	f.Add(AppendBatch(nil, []BatchPart{{0, part}}))
	f.Add(AppendBatch(nil, []BatchPart{{1, part}, {300, part}}))
	f.Add(AppendBatch(nil, []BatchPart{{1, part}, {1, part}}))
	f.Add(AppendBatch(nil, []BatchPart{{BatchMax, part}}))
	f.Add([]byte{0, 0, 1, 200})
	f.Fuzz(func(t *testing.T, data []byte) {
		parts, err := DecodeBatch(data)
		if err != nil {
			if !errors.Is(err, kv.ErrCorrupt) {
				t.Fatal(err)
			}
			return
		}
		for i, p := range parts {
			if p.Offset >= BatchMax || i > 0 && p.Offset <= parts[i-1].Offset {
				t.Fatalf("%x: part %d has offset %d", data, i, p.Offset)
			}
		}
		encoded := AppendBatch(nil, parts)
		again, err := DecodeBatch(encoded)
		if err != nil || len(again) != len(parts) ||
			!bytes.Equal(AppendBatch(nil, again), encoded) {
			t.Fatalf("%x is encoded as %x, %v", data, encoded, err)
		}
	})
}

func applyPart(t *testing.T, part Part, rev kv.Revision) {
	e := memory.New()
	b := e.NewBatch()
	fits := part.Check(rev)
	if err := applyWithIndexes(b, 1, rev, part); (err == nil) != (fits == nil) {
		t.Fatalf("applying ends with %v, though the check says %v", err, fits)
	}
	if fits != nil {
		return
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	last := map[string]*Write{}
	for i := range part.Writes {
		last[string(part.Writes[i].Key)] = &part.Writes[i]
	}
	view := View{Reader: e, At: rev, Current: rev}
	for key, w := range last {
		resp, err := view.Range(kv.RangeRequest{Range: kv.PointRange([]byte(key))})
		if err != nil || (len(resp.KVs) == 0) != w.Tombstone {
			t.Fatalf("%q reads as %+v, %v, want %+v", key, resp, err, w)
		}
		if !w.Tombstone && (!bytes.Equal(resp.KVs[0].Value, w.Value) ||
			resp.KVs[0].ModRevision != rev || resp.KVs[0].Lease != w.Lease) {
			t.Fatalf("%q reads as %+v, want %+v", key, resp.KVs[0], w)
		}
	}
}
