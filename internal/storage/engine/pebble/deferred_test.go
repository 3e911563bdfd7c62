package pebble

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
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

func pebbleHas(e *Engine, key []byte) bool {
	_, err := e.get(e.db, key)
	return err == nil
}

func seekValue(r engine.Reader, prefix []byte) ([]byte, error) {
	_, value, err := r.SeekPrefix(prefix, prefix)
	return value, err
}

func firstValue(r engine.Reader) ([]byte, error) {
	it, err := r.NewIter(nil, nil)
	if err != nil {
		return nil, err
	}
	var value []byte
	if it.First() {
		value = bytes.Clone(it.Value())
	}
	return value, it.Close()
}

func inSnapshot(read func(engine.Reader) ([]byte, error)) func(*Engine) ([]byte, error) {
	return func(e *Engine) ([]byte, error) {
		s := e.NewSnapshot()
		value, err := read(s)
		return value, errors.Join(err, s.Close())
	}
}

// readsOfKey has all ways to read benchKey(1, 5).
var readsOfKey = map[string]func(e *Engine) ([]byte, error){
	"get":            func(e *Engine) ([]byte, error) { return e.Get(benchKey(1, 5)) },
	"newest version": func(e *Engine) ([]byte, error) { return seekValue(e, benchPrefix(1)) },
	"any prefix":     func(e *Engine) ([]byte, error) { return seekValue(e, benchPrefix(1)[:3]) },
	"iterator":       func(e *Engine) ([]byte, error) { return firstValue(e) },
	"snapshot, get": inSnapshot(func(r engine.Reader) ([]byte, error) {
		return r.Get(benchKey(1, 5))
	}),
	"snapshot, newest version": inSnapshot(func(r engine.Reader) ([]byte, error) {
		return seekValue(r, benchPrefix(1))
	}),
	"snapshot, iterator": inSnapshot(firstValue),
	"flush": func(e *Engine) ([]byte, error) {
		if err := e.Flush(); err != nil {
			return nil, err
		}
		return e.DurableGet(benchKey(1, 5))
	},
}

func TestReadsSeeDeferredCommits(t *testing.T) {
	for name, read := range readsOfKey {
		e := mustOpen(t, Options{FS: vfs.NewMem()})
		noError(t, setAll(e, "first", benchKey(1, 4), benchKey(1, 5)))
		noError(t, setAll(e, "second", benchKey(1, 5)))
		if pebbleHas(e, benchKey(1, 5)) {
			t.Errorf("%s: the commits were not deferred", name)
		}
		if value, err := read(e); string(value) != "second" {
			t.Errorf("%s: %q, %v", name, value, err)
		}
		noError(t, e.Close())
	}
}

func TestReadsOfOtherKeysLeaveCommitsDeferred(t *testing.T) {
	e := mustOpen(t, Options{FS: vfs.NewMem()})
	defer func() { noError(t, e.Close()) }()
	noError(t, setAll(e, "applied", benchKey(2, 4)))
	noError(t, e.deferred.apply())
	noError(t, setAll(e, "deferred", benchKey(1, 5)))
	if value, err := seekValue(e, benchPrefix(2)); string(value) != "applied" {
		t.Errorf("%q, %v", value, err)
	}
	if _, err := e.Get([]byte("other")); !errors.Is(err, engine.ErrNotFound) {
		t.Error(err)
	}
	if pebbleHas(e, benchKey(1, 5)) {
		t.Error("the commit was applied")
	}
}

// TestDirectCommitsFollowDeferredOnes: deletions and long values go to Pebble at once.
func TestDirectCommitsFollowDeferredOnes(t *testing.T) {
	key, long := []byte("key"), bytes.Repeat([]byte{'v'}, 2*engine.ApartBytes)
	for _, c := range []struct {
		write func(b engine.Batch) error
		want  []byte
	}{
		{func(b engine.Batch) error { return b.Delete(key) }, nil},
		{func(b engine.Batch) error { return b.DeleteRange([]byte("a"), []byte("z")) }, nil},
		{func(b engine.Batch) error { return b.Set(key, long) }, long},
	} {
		e := mustOpen(t, Options{FS: vfs.NewMem()})
		noError(t, setAll(e, "deferred", key))
		b := e.NewBatch()
		noError(t, errors.Join(c.write(b), b.Commit()))
		value, err := e.Get(key)
		if !bytes.Equal(value, c.want) || errors.Is(err, engine.ErrNotFound) != (c.want == nil) {
			t.Errorf("%.20q, %v; want %.20q", value, err, c.want)
		}
		noError(t, e.Close())
	}
}

// TestCommitsAreVisibleDuringSteps: writers read their own commits, each at another distance,
// while the background and the other writers apply them.
func TestCommitsAreVisibleDuringSteps(t *testing.T) {
	e := mustOpen(t, Options{FS: vfs.NewMem(), MemtableBytes: 256 << 10})
	defer func() { noError(t, e.Close()) }()
	var writers sync.WaitGroup
	for writer, readEvery := range []int{7, 50, 130, 400} {
		writers.Go(func() {
			for i := 1; i <= 4000; i++ {
				want := strconv.Itoa(i)
				got, err := []byte(want), setAll(e, want, benchKey(writer, uint64(i)))
				if err == nil && i%readEvery == 0 {
					got, err = seekValue(e, benchPrefix(writer))
				}
				if string(got) != want || err != nil {
					t.Errorf("writer %d: %q, %v; want %q", writer, got, err, want)
					return
				}
			}
		})
	}
	writers.Wait()
}

// TestCrashLeavesFirstCommits: although steps reorder the keys of many commits.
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

func TestStepsNeedNoReader(t *testing.T) {
	e := mustOpen(t, Options{FS: vfs.NewMem(), MemtableBytes: 1 << 20})
	defer func() { noError(t, e.Close()) }()
	for i := range e.deferred.stepBytes / pairBytes {
		noError(t, setAll(e, "value", benchKey(i, 1)))
	}
	e.deferred.background.Wait()
	if !pebbleHas(e, benchKey(0, 1)) {
		t.Error("the first commit is still deferred")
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

// TestReadsGoOnWhileCommitsWait: with a disk that hangs, Pebble stops taking commits. By then
// none may be deferred, even if nobody has asked for the lag.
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
				e.deferred.background.Wait() // synctest can't wait for who waits for a mutex
			}
		})
		synctest.Wait()
		if e.events.counts.writeStalls.Load() == 0 {
			t.Error("no commit waits")
		}
		if e.deferred.waiting.Load() {
			t.Error("a read would wait for deferred commits")
		} else if value, err := readsOfKey["iterator"](e); string(value) != "v" {
			t.Errorf("%q, %v", value, err)
		}
		fs.release()
		writer.Wait()
		noError(t, e.Close())
	})
}

// TestLostCommitsFailAllReads: otherwise they would return older values.
func TestLostCommitsFailAllReads(t *testing.T) {
	fs := vfs.NewMem()
	noError(t, mustOpen(t, Options{FS: fs}).Close())
	e := mustOpen(t, Options{FS: fs, ReadOnly: true})
	defer func() { noError(t, e.Close()) }()
	if err := setAll(e, "refused", benchKey(1, 5)); err == nil {
		t.Error("a read-only engine took a commit")
	}
	b := e.db.NewBatch()
	noError(t, errors.Join(b.Set(benchKey(2, 5), nil, nil), e.deferred.add(b)))
	if err := e.deferred.apply(); !errors.Is(err, pebble.ErrReadOnly) {
		t.Fatal(err)
	}
	for name, read := range readsOfKey {
		if _, err := read(e); !errors.Is(err, pebble.ErrReadOnly) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := errors.Join(e.deferred.add(b), b.Close()); !errors.Is(err, pebble.ErrReadOnly) {
		t.Errorf("a later commit: %v", err)
	}
}
