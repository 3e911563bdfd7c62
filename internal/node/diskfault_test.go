package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// startOn starts a node on a disk and waits for it.
func startOn(t *testing.T, disk vfs.FS) *Node {
	t.Helper()
	return startWith(t, savedDirConfig(disk, 3))
}

func startWith(t *testing.T, c Config) *Node {
	t.Helper()
	n, err := Start(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		at, cancel := context.WithCancel(context.Background())
		cancel() // nobody is there to take over
		_ = n.Stop(at)
	})
	if err := becomeReady(t.Context(), n); err != nil {
		t.Fatal(err)
	}
	return n
}

// putAll puts numbered keys until one fails, and returns how many were answered.
func putAll(ctx context.Context, n *Node, from, most int) (int, error) {
	value := []byte(strings.Repeat("v", 1000))
	for i := from; i < from+most; i++ {
		key := fmt.Appendf([]byte{byte(i * 41)}, "%06d", i)
		if _, err := kv.Put(ctx, n, kv.PutRequest{Key: key, Value: value}); err != nil {
			return i - from, err
		}
	}
	return most, nil
}

// putUntilFailed puts keys until the node fails. It returns how many were answered,
// and the failure.
func putUntilFailed(t *testing.T, n *Node, from int) (int, error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	failure := make(chan error, 1)
	go func() {
		defer cancel()
		select {
		case err := <-n.Failed():
			failure <- err
		case <-ctx.Done():
			failure <- nil
		}
	}()
	count, err := putAll(ctx, n, from, 20_000)
	if err == nil {
		t.Fatal("nothing failed")
	}
	return count, <-failure
}

// wantCount makes sure that a node has the first count of putAll's keys at least.
func wantCount(t *testing.T, n *Node, count int) {
	t.Helper()
	resp, err := n.Range(t.Context(), kv.RangeRequest{Range: kv.PrefixRange(nil)})
	if err != nil || len(resp.KVs) < count {
		t.Errorf("%d keys, %v, want %d at least", len(resp.KVs), err, count)
	}
}

// TestFailedSyncIsTheEnd fails a sync of each kind of file, once. The node names the
// file, and acknowledges nothing from then on, though all later syncs would succeed.
// After a restart it has all acknowledged writes.
func TestFailedSyncIsTheEnd(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	kinds := []string{"/log/", "MANIFEST", ".sst"}
	if !suite.Long() {
		kinds = kinds[:1]
	}
	for _, file := range kinds {
		disk := vfs.NewCrashableMem()
		faulty := faultfs.New(disk, 1)
		n := startOn(t, faulty)
		if _, err := putAll(t.Context(), n, 0, 50); err != nil {
			t.Fatal(err)
		}
		fault := faulty.Inject(faultfs.Fault{
			Ops: faultfs.Sync, Files: file, Times: 1, Errno: syscall.EIO,
		})
		count, failure := putUntilFailed(t, n, 50)
		if !strings.Contains(failure.Error(), syscall.EIO.Error()) || fault.Hits() != 1 {
			t.Errorf("%s: %d syncs failed, then the node: %v", file, fault.Hits(), failure)
		}
		if file == "/log/" {
			if _, err := putAll(t.Context(), n, 30_000, 1); err == nil {
				t.Error("a write is acknowledged after a failed sync")
			}
		}
		left := disk.CrashClone(vfs.CrashCloneCfg{})
		wantCount(t, startOn(t, left), 50+count)
	}
}

// TestDiskThatFillsUp fills the disk to its last byte, without a warning to the node. The node
// refuses puts, and goes on by itself once there is room.
func TestDiskThatFillsUp(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	for _, files := range []string{"/log/", ".sst", "MANIFEST"} {
		faulty := faultfs.New(vfs.NewMem(), 1)
		n := startOn(t, faulty)
		count, _ := putAll(t.Context(), n, 0, 1)
		full := faulty.Inject(faultfs.Fault{
			Ops: faultfs.Space, Files: files, Errno: syscall.ENOSPC,
		})
		var writing sync.WaitGroup
		writing.Go(func() { _ = n.engine.Flush() })
		writing.Go(func() {
			long := kv.PutRequest{Key: []byte("long"), Value: noise(mib)}
			_, _ = kv.Put(t.Context(), n, long)
		})
		isFull := func() bool { return n.Findings().Has(1, health.DiskFull) }
		poll(t.Context(), pollPause, func() bool { return isFull() || n.cause() != nil })
		if _, err := putAll(t.Context(), n, count, 1); !errors.Is(err, kv.ErrNoSpace) {
			t.Fatalf("%s: a put gets %v", files, err)
		}
		for _, f := range n.Findings() {
			if f.Kind == health.DiskFull && strings.Contains(f.Remedy, "delete") {
				t.Errorf("%s: while a write waits, the remedy is %q", files, f.Remedy)
			}
		}
		faulty.Lift(full)
		writing.Wait()
		poll(t.Context(), pollPause, func() bool { return !isFull() })
		if _, err := putAll(t.Context(), n, count, 1); err != nil {
			t.Fatalf("%s: with room, a put gets %v", files, err)
		}
	}
}

// onLine calls itself with each line of a log.
type onLine func(string)

func (f onLine) Write(line []byte) (int, error) {
	f(string(line))
	return len(line), nil
}

// A node that was killed on a full disk says that its start waits, until it has room or is stopped.
func TestStartWaitsForRoom(t *testing.T) {
	t.Parallel()
	disk := vfs.NewCrashableMem()
	count, _ := putAll(t.Context(), startOn(t, disk), 0, 3)
	faulty := faultfs.New(disk.CrashClone(vfs.CrashCloneCfg{}), 1)
	full := faulty.Inject(faultfs.Fault{Ops: faultfs.Space, Errno: syscall.ENOSPC})
	whenWaiting := func(do func()) Config {
		c := savedDirConfig(faulty, 3)
		c.Logger = slog.New(slog.NewTextHandler(onLine(func(line string) {
			if strings.Contains(line, "the start waits") {
				do()
			}
		}), nil))
		return c
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	if _, err := StartContext(ctx, whenWaiting(stop)); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("a start that is given up: %v", err)
	}
	wantCount(t, startWith(t, whenWaiting(func() { faulty.Lift(full) })), count)
}

// TestIdleNodeNoticesItsDisk takes the disk from a node that has nothing to write, or one
// of the disks.
func TestIdleNodeNoticesItsDisk(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	for files, errno := range map[string]syscall.Errno{
		"": syscall.EROFS, "/log/": syscall.EIO, "/engine/": syscall.EROFS,
	} {
		disk := faultfs.New(vfs.NewMem(), 1)
		n := startOn(t, disk)
		if _, err := putAll(t.Context(), n, 0, 1); err != nil {
			t.Fatal(err)
		}
		disk.Inject(faultfs.Fault{
			Ops: faultfs.Create | faultfs.Write, Files: files, Errno: errno,
		})
		select {
		case err := <-n.Failed():
			if !errors.Is(err, errno) || strings.Count(err.Error(), "start the node again") != 1 {
				t.Errorf("the node failed with %v", err)
			}
		case <-time.After(patience):
			t.Errorf("%v: the node goes on", errno)
		}
	}
}

// TestReadsThatMeetDamage flips bits in the data read from tables. Each response is
// right or an error, and the node fails with the file and the offset.
func TestReadsThatMeetDamage(t *testing.T) {
	t.Parallel()
	_, e := runAndSave(t, 3, 9)
	disk := faultfs.New(diskWith(t, e.files), 1)
	c := savedDirConfig(disk, 3)
	c.hooks.bounds.Counts = rangestat.Bounds{} // to count them, all keys would be read before
	n := startWith(t, c)
	disk.Inject(faultfs.Fault{Ops: faultfs.Read, Files: ".sst", Percent: 30, Flip: 0x20})
	failed := 0
	for _, key := range slices.Sorted(maps.Keys(e.want)) {
		resp, err := n.Range(t.Context(), kv.RangeRequest{Range: kv.PointRange([]byte(key))})
		if err != nil {
			if !errors.Is(err, kv.ErrCorrupt) {
				t.Errorf("key %x: %v", key, err)
			}
			if failed++; failed == 3 {
				break
			}
			continue
		}
		if len(resp.KVs) != 1 || string(resp.KVs[0].Value) != e.want[key] {
			t.Fatalf("key %x is %v, want %.20q", key, resp.KVs, e.want[key])
		}
	}
	if failed == 0 {
		t.Fatal("no read met damage")
	}
	failure := (<-n.Failed()).Error()
	if !namesPlace(failure) || !strings.Contains(failure, ".sst at offset") {
		t.Errorf("the node failed with %s", failure)
	}
}

// TestStatusObeysItsDeadline: a worker whose disk hangs answers nothing. The status then
// ends with its context, and works again once the disk does.
func TestStatusObeysItsDeadline(t *testing.T) {
	t.Parallel()
	n := startOn(t, vfs.NewMem())
	resume := make(chan struct{})
	n.threads.get()[0].inbox.put(input{run: func(wire.Instant, *worker.Worker) { <-resume }})
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	_, err := n.Status(ctx)
	close(resume)
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("status of a node that hangs: %v", err)
	}
	if st, err := n.Status(t.Context()); err != nil || !st.Ready {
		t.Errorf("status afterwards: %+v, %v", st, err)
	}
}

// TestFailedEngineKeepsNobody: the engine fails while a worker waits for it. Requests end
// all the same.
func TestFailedEngineKeepsNobody(t *testing.T) {
	t.Parallel()
	n := startOn(t, vfs.NewMem())
	resume := make(chan struct{})
	defer close(resume)
	for _, th := range n.threads.get() {
		th.inbox.put(input{run: func(wire.Instant, *worker.Worker) { <-resume }})
	}
	first := make(chan error)
	go func() {
		_, err := putAll(context.Background(), n, 0, 1)
		first <- err
	}()
	for !slices.ContainsFunc(n.threads.get(), func(t *thread) bool { return handedOn(t) > 0 }) {
		<-time.After(time.Millisecond)
	}
	n.engineFailed(syscall.EIO)
	if err := <-first; !errors.Is(err, kv.ErrUncertain) {
		t.Errorf("a put that waited: %v", err)
	}
	if _, err := putAll(context.Background(), n, 0, 1); !errors.Is(err, kv.ErrStopped) {
		t.Errorf("a later put: %v", err)
	}
	if _, err := n.Status(context.Background()); !errors.Is(err, kv.ErrStopped) {
		t.Errorf("status: %v", err)
	}
}

// TestStartWithFailedEngine: the engine fails while the start waits for it. The start
// ends with the reason.
func TestStartWithFailedEngine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &Node{resources: &resources{failure: newFailure("")}}
		opened := make(chan error, 1)
		go n.engineFailed(syscall.EIO)
		if err := n.awaitOpened(opened); !errors.Is(err, syscall.EIO) {
			t.Errorf("start: %v", err)
		}
		opened <- errors.New("the directory is closed")
	})
}
