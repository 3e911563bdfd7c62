package pebble

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Of two lines that were not synced, a loss of power may keep only the second.
func TestHoleInLedgerIsNoFlaw(t *testing.T) {
	for first, flawed := range map[byte]bool{0: false, 1: true} {
		files, line := vfs.NewMem(), encodeLine(7, tableSum{size: 1})
		data := append(make([]byte, lineBytes), line[:]...)
		data[0] = first
		f, err := files.Create(ledgerName, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		_, written := f.Write(data)
		l, err := readLedger(files, "")
		if err = errors.Join(written, f.Close(), err); err != nil {
			t.Fatal(err)
		}
		if _, ok := l.get(7); !ok || l.flawed != flawed {
			t.Errorf("after a line that begins with %d: listed %v, flawed %v", first, ok, l.flawed)
		}
		// The hole may have been the line of the only blob file.
		if f, err = files.Create("000008.blob", vfs.WriteCategoryUnspecified); err != nil {
			t.Fatal(err)
		}
		if n := l.unlisted([]string{"000007.sst", "000008.blob"}); !flawed && n != 1 {
			t.Errorf("%d files are unlisted", n)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
