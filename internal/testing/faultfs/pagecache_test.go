package faultfs

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func contents(t *testing.T, files vfs.FS, name string) string {
	t.Helper()
	f, err := files.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	return string(bytes.Trim(data, "\x00"))
}

// TestPageCache: after a failed sync the disk has the old data, and the cache the new
// data, until that is written again.
func TestPageCache(t *testing.T) {
	p := NewPageCache()
	f, err := p.Create("a.new", "")
	write := func(text string) {
		if _, err = f.WriteAt([]byte(text), 0); err != nil {
			t.Fatal(err)
		}
	}
	want := func(when, cached, disk string) {
		t.Helper()
		if got := contents(t, p, "a"); got != cached {
			t.Errorf("%s: the cache has %q, want %q", when, got, cached)
		}
		if got := contents(t, p.LosePower(nil), "a"); got != disk {
			t.Errorf("%s: the disk has %q, want %q", when, got, disk)
		}
	}
	write("one")
	if err := errors.Join(err, f.Sync(), f.Close(), p.Rename("a.new", "a")); err != nil {
		t.Fatal(err)
	}
	want("synced", "one", "one")
	f, err = p.OpenReadWrite("a", "")
	write("two")
	want("written", "two", "one")
	some := map[string]bool{}
	for seed := range uint64(20) {
		some[contents(t, p.LosePower(rand.New(rand.NewPCG(seed, 0))), "a")] = true
	}
	if len(some) != 2 {
		t.Errorf("a loss of power leaves %v", some)
	}
	p.FailSync("a")
	if err := f.Sync(); !errors.Is(err, syscall.EIO) {
		t.Errorf("sync: %v", err)
	}
	want("not synced", "two", "one")
	if err := f.Sync(); err != nil {
		t.Errorf("the next sync: %v", err)
	}
	want("synced without writing", "two", "one")
	write("two")
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		t.Error(err)
	}
	want("written again", "two", "two")
}
