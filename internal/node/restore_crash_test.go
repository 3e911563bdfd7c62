package node

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// beforeWrites calls do before each write or sync of a disk, one call at a time.
func beforeWrites(disk vfs.FS, do func()) vfs.FS {
	var mu sync.Mutex
	return errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			mu.Lock()
			defer mu.Unlock()
			do()
		}
		return nil
	}))
}

// crashOf returns what a crash leaves of a disk, with so many percent of what is not synced.
// With 100, only the process dies.
func crashOf(disk *vfs.MemFS, percent int, rng *rand.Rand) *vfs.MemFS {
	return disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng})
}

// TestRestoreSurvivesPowerLoss cuts the power at some writes of a restore. Afterwards
// the disk has nothing, or an unfinished restore, which is refused and can be repeated;
// once Restore has returned, it has everything.
func TestRestoreSurvivesPowerLoss(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	o := takeOriginal(t)
	unfinished := 0
	rng := rand.New(rand.NewPCG(rand.Uint64(), 0))
	for n := int64(1); ; n += 1 + rng.Int64N(15) {
		disk, writes := vfs.NewCrashableMem(), int64(0)
		var cut *vfs.MemFS
		restoreOn(t, o, beforeWrites(disk, func() {
			if writes++; writes == n {
				cut = crashOf(disk, []int{0, 50, 100}[rng.IntN(3)], rng)
			}
		}))
		if cut == nil {
			t.Logf("%d writes, after %d of them it was not finished", writes, unfinished)
			break
		}
		wholeOn(t, crashOf(disk, 0, rng))
		if !isWhole(t, cut) {
			unfinished++
			restoreOn(t, o, cut)
		}
		wholeOn(t, cut)
	}
	if unfinished == 0 {
		t.Error("the power was never lost too early")
	}
}

// wholeOn checks that a restored directory is complete and has no problems.
func wholeOn(t *testing.T, disk vfs.FS) {
	t.Helper()
	problems, err := repair.CheckFS(disk, powerDir, nil)
	if err != nil || len(problems) > 0 {
		t.Fatalf("%v, %v", problems, err)
	}
	if desc, err := datadir.ReadDescription(disk, powerDir); err != nil || !desc.Restored.Finished {
		t.Fatalf("%+v, %v", desc, err)
	}
}

// isWhole reports whether the directory may be started.
func isWhole(t *testing.T, disk *vfs.MemFS) bool {
	t.Helper()
	desc, err := datadir.ReadDescription(disk, powerDir)
	if err != nil {
		t.Fatal(err)
	}
	if desc == nil {
		return false // not even started
	}
	n, err := Start(restoreConfig(disk))
	if err == nil {
		err = n.Stop(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return true
	}
	if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), "was not finished") {
		t.Fatal(err)
	}
	return false
}

func restoreConfig(fs vfs.FS) Config {
	return Config{
		Name: "n1", Dir: powerDir, Listen: "127.0.0.1:0", Cluster: Cluster{Shards: 3},
		hooks: testHooks{fs: fs, memtableBytes: 256 << 10, segmentBytes: 128 << 10},
	}
}

func restoreOn(t *testing.T, o original, fs vfs.FS) {
	t.Helper()
	if err := tryRestore(o, fs); err != nil {
		t.Fatal(err)
	}
}

func tryRestore(o original, fs vfs.FS) error {
	_, err := Restore(restoreConfig(fs), repair.Backup{Name: "f", File: bytes.NewReader(o.file)})
	return err
}

// TestRestoreKeepsNewNode: a node has run in the empty directory while the backup was read for
// the first time. The restore must not delete its writes.
func TestRestoreKeepsNewNode(t *testing.T) {
	t.Parallel()
	var file bytes.Buffer
	if _, err := backup.Write(t.Context(), kvfake.New(), &file, backup.Options{}); err != nil {
		t.Fatal(err)
	}
	c := planCluster(t, 1, Cluster{Shards: 1}, Config{Durability: DurabilityOS})
	run := sync.OnceFunc(func() {
		c.start(0)
		c.awaitReady(0)
		c.put(0, "a", "1")
		c.stop(0)
	})
	_, err := Restore(c.configs[0], repair.Backup{
		Name: "the-backup", File: bytes.NewReader(file.Bytes()),
		Progress: func(_, _ int64) { run() },
	})
	if !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("the restore ends with %v", err)
	}
	c.start(0)
	c.awaitReady(0)
	if got := c.get(0, "a"); got != "1" {
		t.Errorf("a is %q", got)
	}
}
