package datadir

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestSetDataAside(t *testing.T) {
	d, peers := &Dir{Path: t.TempDir(), FS: vfs.Default}, []string{"a:1", "b:1"}
	for _, name := range []string{DescriptionFile, DivergedFile, LogDir, "node.crt"} {
		if err := d.replaceFile(name, nil); err != nil {
			t.Fatal(err)
		}
	}
	to, err := d.SetDataAside(peers)
	if _, marked := Divergence(to); err != nil || !marked {
		t.Fatalf("%s: %v", to, err)
	}
	if left, _ := List(d.FS, d.Path); !slices.Equal(left, []string{"node.crt"}) {
		t.Errorf("%q are left", left)
	}
	for _, want := range [][]string{peers, nil} {
		if got, err := d.PeersToRejoin(); err != nil || !slices.Equal(got, want) {
			t.Errorf("it would join %q, want %q: %v", got, want, err)
		}
		if err := d.EndRejoin(); err != nil {
			t.Fatal(err)
		}
	}
}
