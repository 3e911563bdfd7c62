package bolt

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// write writes a database with buckets of so many pairs, of which some are large.
func write(t testing.TB, counts ...int) []byte {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "db"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	w := NewWriter(file)
	for _, count := range counts {
		if err := w.Begin(fmt.Sprint("bucket", count)); err != nil {
			t.Fatal(err)
		}
		for i := range count {
			if err := w.Add(pairOf(i)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(file.Name())
	if err != nil || int64(len(content)) != w.Bytes() {
		t.Fatalf("%d bytes, want %d: %v", len(content), w.Bytes(), err)
	}
	return content
}

func pairOf(i int) (key, value []byte) {
	size := i % 200
	if i%1000 == 7 {
		size = 3*pageBytes + i
	}
	return binary.BigEndian.AppendUint64(nil, uint64(i)), bytes.Repeat([]byte{byte(i)}, size)
}

func read(content []byte, bucket string, visit func(key, value []byte) error) (bool, error) {
	f, err := Open("db", bytes.NewReader(content), int64(len(content)))
	if err != nil {
		return false, err
	}
	return f.Each(bucket, visit)
}

func TestWhatIsWrittenIsRead(t *testing.T) {
	counts := []int{0, 1, 300, 60_000}
	content := write(t, counts...)
	for _, count := range counts {
		n := 0
		found, err := read(content, fmt.Sprint("bucket", count), func(key, value []byte) error {
			wantKey, want := pairOf(n)
			if n++; !bytes.Equal(key, wantKey) || !bytes.Equal(value, want) {
				return fmt.Errorf("pair %d is %x with %d bytes", n, key, len(value))
			}
			return nil
		})
		if !found || err != nil || n != count {
			t.Errorf("%d pairs of %d: %v", n, count, err)
		}
	}
	if found, err := read(content, "other", nil); found || err != nil {
		t.Errorf("a bucket that does not exist: %v, %v", found, err)
	}
}

func TestKeysMustAscend(t *testing.T) {
	w := NewWriter(nil)
	err := errors.Join(w.Begin("b"), w.Add([]byte("b"), nil))
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Add([]byte("b"), nil); !errors.Is(err, kv.ErrCorrupt) {
		t.Error(err)
	}
}

// TestDamage: a database that is damaged or cut off is refused in words, and never ends the
// process or goes on for ever.
func TestDamage(t *testing.T) {
	sound := write(t, 3000)
	page := func(db []byte, id int) []byte { return db[id*pageBytes:][:pageBytes] }
	for _, c := range []struct {
		want  string
		spoil func(db []byte) []byte
	}{
		{"the first pages are damaged", func([]byte) []byte { return nil }},
		{"the first pages are damaged", func(db []byte) []byte {
			clear(db[:2*pageBytes])
			return db
		}},
		{"the file ends here", func(db []byte) []byte { return db[:len(db)-100] }},
		{"page 20: this is page 0", func(db []byte) []byte {
			clear(page(db, 20))
			return db
		}},
		{"page 20: this is page 21", func(db []byte) []byte {
			copy(page(db, 20), page(db, 21))
			return db
		}},
		{"the tree is too deep", func(db []byte) []byte { // branches are their own children
			for id := 2; id < len(db)/pageBytes; id++ {
				if p := page(db, id); binary.LittleEndian.Uint16(p[8:]) == flagBranch {
					copy(p[pageHeaderBytes+8:], p[:8])
				}
			}
			return db
		}},
	} {
		_, err := read(c.spoil(bytes.Clone(sound)), "bucket3000", func(_, _ []byte) error {
			return nil
		})
		if !errors.Is(err, kv.ErrCorrupt) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}

// FuzzFile reads any bytes as a database: its first pages are made to pass their checks.
func FuzzFile(f *testing.F) {
	sound := write(f, 400)
	f.Add(2*pageBytes, []byte{1})
	f.Add(len(sound)-pageBytes, []byte{0xff, 0xff})
	f.Fuzz(func(t *testing.T, at int, change []byte) {
		db := bytes.Clone(sound)
		if at < 0 || at >= len(db) {
			return
		}
		copy(db[at:], change)
		var last []byte
		_, err := read(db, "bucket400", func(key, _ []byte) error {
			if last != nil && bytes.Compare(key, last) <= 0 {
				t.Errorf("%x follows %x", key, last)
			}
			last = bytes.Clone(key)
			return nil
		})
		if err != nil && !errors.Is(err, kv.ErrCorrupt) {
			t.Error(err)
		}
	})
}

func TestLoneBranchIsReported(t *testing.T) {
	db := write(t, 300)
	for _, want := range []bool{false, true} {
		f, err := Open("db", bytes.NewReader(db), int64(len(db)))
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.Each("bucket300", func(_, _ []byte) error { return nil })
		if err != nil || f.HasLoneBranch() != want {
			t.Errorf("lone branch: %v, want %v: %v", f.HasLoneBranch(), want, err)
		}
		branch := db[len(db)-3*pageBytes:] // the free list and the root follow
		binary.LittleEndian.PutUint16(branch[10:], 1)
	}
}
