//go:build cgo && linux && amd64

package process

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// TestLimitArenas: however many threads read, C's allocator has few arenas, each of
// which would keep freed memory.
func TestLimitArenas(t *testing.T) {
	const variable = "MIRUVOR_TEST_ARENAS"
	switch os.Getenv(variable) {
	case "limited":
		limitArenas(0)
		fallthrough
	case "free":
		readOnThreads(t)
		fmt.Println("arenas", arenas(t))
		return
	}
	count := func(how string) (n int) {
		cmd := exec.Command(os.Args[0], "-test.run=^TestLimitArenas$")
		cmd.Env = append(os.Environ(), variable+"="+how)
		out, err := cmd.CombinedOutput()
		if _, scanned := fmt.Sscanf(string(out), "arenas %d", &n); err != nil || scanned != nil {
			t.Fatalf("%v, %s", err, out)
		}
		return n
	}
	free, limited := count("free"), count("limited")
	if free < 4 {
		t.Skipf("this allocator has %d arenas by itself", free)
	}
	if 2*limited > free { // threads that were there before keep theirs
		t.Errorf("%d arenas, and %d without a limit", limited, free)
	}
}

// readOnThreads reads blocks into an engine's cache, on many threads at the same time.
func readOnThreads(t *testing.T) {
	e, err := storage.Open(storage.Pebble, "db", engine.Options{FS: vfs.NewMem(), CacheBytes: 1})
	if err != nil {
		t.Fatal(err)
	}
	b := e.NewBatch()
	for i := range 1000 {
		err = errors.Join(err, b.Set(fmt.Appendf(nil, "%04d", i), make([]byte, 1000)))
	}
	if err := errors.Join(err, b.Commit(), e.Flush()); err != nil {
		t.Fatal(err)
	}
	var readers, ready sync.WaitGroup
	ready.Add(16)
	for i := range 16 {
		readers.Go(func() {
			runtime.LockOSThread()
			ready.Done()
			ready.Wait()
			if _, err := e.Get(fmt.Appendf(nil, "%04d", 60*i)); err != nil {
				t.Error(err)
			}
		})
	}
	readers.Wait()
	if err := e.Close(); err != nil {
		t.Error(err)
	}
}

// arenas counts the memory that glibc reserves for an arena: 64 MiB, at an address that
// is a multiple of that, where libraries are. The heap of Go is below.
func arenas(t *testing.T) (n int) {
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		t.Fatal(err)
	}
	const size, libraries = 64 << 20, 0x7e0000000000
	var last uint64
	for line := range strings.Lines(string(maps)) {
		var from, to uint64
		var access string
		if _, err := fmt.Sscanf(line, "%x-%x %s", &from, &to, &access); err != nil {
			t.Fatal(err)
		}
		if access == "---p" && from == last && from > libraries && to%size == 0 && to-from < size {
			n++
		}
		last = to
	}
	return n
}
