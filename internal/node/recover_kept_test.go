package node

import (
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// dataOf returns the contents of the files that a recovery changes.
func dataOf(t *testing.T, disk vfs.FS, dir string) map[string]string {
	t.Helper()
	to := t.TempDir()
	if _, err := vfs.Clone(disk, vfs.Default, dir, to); err != nil {
		t.Fatal(err)
	}
	paths, _ := filepath.Glob(to + "/[el]*/*")
	data := map[string]string{}
	for _, path := range append(paths, filepath.Join(to, datadir.DescriptionFile)) {
		if bytes, err := os.ReadFile(path); err == nil && filepath.Ext(path) != ".free" {
			data[path[len(to):]] = string(bytes)
		}
	}
	return data
}

// stoppedSurvivor returns a cluster of two stopped nodes, and the directory of the first.
func stoppedSurvivor(t *testing.T) (*testCluster, string) {
	c := newTestCluster(t, 2, 1, DurabilityOS)
	c.awaitAll()
	c.put(0, "a", "1")
	c.awaitApplied()
	c.stop(0)
	c.stop(1)
	return c, c.configs[0].Dir
}

var lossOfSecond = repair.Loss{Nodes: []string{"n2"}}

// Each kind of recovery keeps the directory as it was, even once the recovered node has run.
func TestRecoveryKeepsACopy(t *testing.T) {
	suite.SkipIfQuick(t)
	for name, recoverDir := range map[string]func(string) error{
		"by a plan": recoverByPlan,
		"alone":     func(dir string) error { _, err := repair.Recover(dir); return err },
		"in place": func(dir string) error {
			_, err := repair.RecoverShards(dir, lossOfSecond)
			return err
		},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			c, dir := stoppedSurvivor(t)
			want := dataOf(t, vfs.Default, dir)
			if err := recoverDir(dir); err != nil {
				t.Fatal(err)
			}
			c.start(0)
			c.awaitReady(0)
			c.put(0, "a", "2")
			c.stop(0)
			kept := datadir.KeptCopies(dir)
			if len(kept) != 1 || !maps.Equal(dataOf(t, vfs.Default, kept[0]), want) {
				t.Fatalf("%v is not the directory from before", kept)
			}
			c.configs[0].Dir = kept[0] // the lost node is found again
			c.start(0)
			c.start(1)
			c.awaitAll()
			if got := c.get(0, "a"); got != "1" {
				t.Errorf("a is %q", got)
			}
		})
	}
}

// A recovery is killed at each write, and repeated. No copy is from a half-recovered state.
func TestKilledRecoveryKeepsItsCopy(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testKilledRecoveryKeepsItsCopy)
}

func testKilledRecoveryKeepsItsCopy(t *testing.T) {
	_, dir := stoppedSurvivor(t)
	disk := vfs.NewCrashableMem()
	if _, err := vfs.Clone(vfs.Default, disk, dir, dir, vfs.CloneSync); err != nil {
		t.Fatal(err)
	}
	want, _ := entriesAndLost(t, disk, dir)
	var killed []*vfs.MemFS
	rng := rand.New(rand.NewPCG(1, 1))
	files := beforeWrites(disk, func() { killed = append(killed, crashOf(disk, 100, rng)) })
	if _, err := repair.RecoverShardsFS(files, dir, lossOfSecond); err != nil {
		t.Fatal(err)
	}
	for i, left := range killed {
		if _, err := repair.RecoverShardsFS(left, dir, lossOfSecond); err != nil {
			t.Fatalf("killed before write %d: %v", i, err)
		}
		names, _ := left.List(dir)
		copies := 0
		for _, name := range names {
			if !strings.HasPrefix(name, datadir.KeptDir) {
				continue
			}
			copies++
			got, lost := entriesAndLost(t, left, filepath.Join(dir, name))
			if got != want || len(lost) > 0 {
				t.Fatalf("killed before write %d: %s is recovered in part", i, name)
			}
		}
		if copies == 0 {
			t.Fatalf("killed before write %d: there is no copy", i)
		}
	}
}

// crampedDisk has room for a node to run, and for nothing more.
type crampedDisk struct{ vfs.FS }

func (crampedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	const total = 1 << 30
	return vfs.DiskUsage{TotalBytes: total, AvailBytes: uint64(datadir.ReserveOf(total))}, nil
}

func TestRecoveryWithoutRoomForACopy(t *testing.T) {
	virtual.Test(t, testRecoveryWithoutRoomForACopy)
}

func testRecoveryWithoutRoomForACopy(t *testing.T) {
	_, dir := stoppedSurvivor(t)
	disk := crampedDisk{vfs.Default}
	_, err := repair.RecoverShardsFS(disk, dir, lossOfSecond)
	if !errors.Is(err, datadir.ErrNoCopy) || !strings.Contains(err.Error(), "--no-copy") {
		t.Fatalf("without room: %v", err)
	}
	found, err := repair.RecoverShardsFS(disk, dir, lossOfSecond, repair.NoCopy)
	if err != nil || len(found.Orphans) == 0 || datadir.KeptCopies(dir) != nil {
		t.Errorf("without a copy: %+v, %v", found, err)
	}
}
