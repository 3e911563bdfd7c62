package pebble

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// setAll commits one batch that gives all keys the same value.
func setAll(e engine.Engine, value string, keys ...[]byte) error {
	b := e.NewBatch()
	for _, key := range keys {
		if err := b.Set(key, []byte(value)); err != nil {
			return errors.Join(err, b.Close())
		}
	}
	return b.Commit()
}

func TestCrashLeavesFirstCommits(t *testing.T) {
	d := &disks{options: Options{MemtableBytes: 64 << 10}}
	e := d.open(t, vfs.NewCrashableMem())
	defer func() { noError(t, e.Close()) }()
	const commits = 4000
	last, rng, survived := []byte("last"), rand.New(rand.NewPCG(1, 1)), 0
	for i := 1; i <= commits; i++ {
		noError(t, setAll(e, strconv.Itoa(i), benchKey(commits-i, 1), last))
		if i%1000 != 0 {
			continue
		}
		crashed := d.crash(t, e, rng)
		value, _ := crashed.Get(last)
		survived, _ = strconv.Atoi(string(value))
		for j := 1; j <= i; j++ {
			if _, err := crashed.Get(benchKey(commits-j, 1)); (err == nil) != (j <= survived) {
				t.Fatalf("commit %d of the first %d: %v", j, survived, err)
			}
		}
		noError(t, crashed.Close())
	}
	if survived == 0 {
		t.Error("nothing was flushed")
	}
}

// TestOverwritesAreFlushed: the Raft log would grow for ever under renewals of one lease.
func TestOverwritesAreFlushed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := mustOpen(t, Options{FS: vfs.NewMem(), MemtableBytes: 256 << 10})
		defer func() { noError(t, e.Close()) }()
		for i := range 20_000 {
			noError(t, setAll(e, strconv.Itoa(i), []byte("key")))
		}
		synctest.Wait()
		if _, err := e.DurableGet([]byte("key")); err != nil {
			t.Error(err)
		}
	})
}

// TestReadsGoOnWhileCommitsWait: with a disk that hangs, Pebble stops taking commits.
func TestReadsGoOnWhileCommitsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := &stuckFS{FS: vfs.NewMem(), letGo: make(chan struct{})}
		e := mustOpen(t, Options{FS: fs, MemtableBytes: 64 << 10})
		var writer sync.WaitGroup
		writer.Go(func() {
			for i := range stallFactor * int(e.behindBytes) / len(benchKey(0, 1)) {
				if err := setAll(e, "v", benchKey(i, 1)); err != nil {
					t.Error(err)
				}
			}
		})
		synctest.Wait()
		if e.events.counts.writeStalls.Load() == 0 {
			t.Error("no commit waits")
		}
		if value, err := e.Get(benchKey(0, 1)); string(value) != "v" {
			t.Errorf("%q, %v", value, err)
		}
		fs.release()
		writer.Wait()
		noError(t, e.Close())
	})
}
