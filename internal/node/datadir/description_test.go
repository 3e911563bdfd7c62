package datadir

import (
	"bytes"
	"testing"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/storage"
)

// TestDescriptionDamage flips each bit of node.json and truncates it everywhere, for a
// new cluster and for one that started from a backup.
func TestDescriptionDamage(t *testing.T) {
	plain := Description{Format: member.Format, Cluster: 77, Name: "n1", Shape: `nodes "n1"`}
	restoredToo := plain
	restoredToo.Restored = &Restored{
		Token: "restored-1", Checksum: "ab", Revision: 9, Finished: true,
	}
	elsewhere := plain
	elsewhere.Format, elsewhere.Engine = 2, storage.RocksDB
	for _, desc := range []Description{plain, restoredToo, elsewhere} {
		whole, err := desc.Encode(true)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := decodeDescription(whole); err != nil {
			t.Errorf("refused whole: %v", err)
		}
		var damaged [][]byte
		for bit := range 8 * len(whole) {
			bad := bytes.Clone(whole)
			bad[bit/8] ^= 1 << (bit % 8)
			damaged = append(damaged, bad)
		}
		for size := range whole {
			damaged = append(damaged, whole[:size])
		}
		for _, bad := range damaged {
			d, err := decodeDescription(bad)
			if err == nil && d.Format <= feature.FormatMax {
				t.Errorf("accepted %q", bad)
			}
		}
	}
}

// TestDescriptionWithoutSum reads a description from before there was a checksum.
func TestDescriptionWithoutSum(t *testing.T) {
	old := Description{Format: member.Format, Cluster: 77, Name: "n1", Shape: "s"}
	data, err := old.Encode(false)
	if err != nil {
		t.Fatal(err)
	}
	d, err := decodeDescription(data)
	if err != nil || *d != old {
		t.Errorf("%+v, %v", d, err)
	}
}

// FuzzDescription: a description with this version's format is only accepted if this
// version would write exactly the same bytes.
func FuzzDescription(f *testing.F) {
	whole, err := Description{
		Format:  feature.FormatMax,
		Cluster: 9, Name: "n1", Shape: "1 shard", Restored: &Restored{},
	}.Encode(true)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(whole)
	former, err := Description{Format: feature.FormatMax, Name: "n1"}.Encode(false)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(former)
	f.Add([]byte(`{"format":99}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		d, err := decodeDescription(data)
		if err != nil || d.Format > feature.FormatMax {
			return
		}
		if again, err := d.Encode(d.Sum != ""); err != nil || string(again) != string(data) {
			t.Fatalf("%s is written as %s, %v", data, again, err)
		}
		changed := append([]byte(nil), data...)
		for i := range changed {
			changed[i] ^= 1
			if d, err := decodeDescription(changed); err == nil && d.Sum != "" &&
				d.Format <= feature.FormatMax {
				t.Fatalf("%s is taken, a bit off %s", changed, data)
			}
			changed[i] ^= 1
		}
	})
}
