package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestFailedSyncs fails a sync of some file, perhaps another one in the next process,
// and reads everything with one more process. Then the power is lost. All data that was
// answered or read must be there, though processes may have read it from the page
// cache.
func TestFailedSyncs(t *testing.T) {
	t.Parallel()
	seeds := suite.Size[uint64](1, powerSeeds)
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			run := newPowerRun(t, seed, DurabilitySync)
			machine := faultfs.NewPageCache()
			for range 4 {
				for range 1 + run.rng.IntN(3) {
					if err := run.process(machine, run.rng.Int64N(60)); err != nil {
						t.Fatalf("seed %d: %v", seed, err)
					}
				}
				if err := run.process(machine, never); err != nil {
					t.Fatalf("seed %d, the last process: %v", seed, err)
				}
				machine = machine.LosePower(run.rng)
				problems, err := repair.CheckFS(machine, powerDir, nil)
				if err != nil || len(problems) > 0 {
					t.Fatalf("seed %d, after a loss of power: %v, %v", seed, problems, err)
				}
			}
		})
	}
}

const never = 1 << 62

var (
	errKilled = errors.New("the process was killed")
	errGoesOn = errors.New("the node goes on after a sync that failed")
)

// process runs a node that checks the data, and then writes until a sync fails: the one
// after skip others. With never it does not write. In the end it is killed, sometimes
// after it has tried to stop.
func (r *powerRun) process(machine *faultfs.PageCache, skip int64) error {
	var syncs atomic.Int64
	var killed atomic.Bool
	n, err := Start(r.config(failingSync(machine, skip, &syncs, &killed)))
	if err == nil {
		err = r.live(n, skip != never)
		if killed.Store(r.rng.IntN(2) == 0); killed.Load() {
			go func() { _ = n.Stop(context.Background()) }()
		} else {
			_ = n.Stop(context.Background())
			killed.Store(true)
		}
	}
	return r.meant(err, syncs.Load() > skip)
}

// meant returns the error of a process, unless a sync has failed (reason) and explains
// it.
func (r *powerRun) meant(err error, reason bool) error {
	if reason && !errors.Is(err, errLost) && !errors.Is(err, errGoesOn) {
		return nil
	}
	return err
}

// failingSync returns a process's view of a machine: the sync of a file after skip
// others fails; syncs counts them. Once killed is set, the process can't change
// anything.
func failingSync(
	machine *faultfs.PageCache, skip int64, syncs *atomic.Int64, killed *atomic.Bool,
) vfs.FS {
	return errorfs.Wrap(machine, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if killed.Load() && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			return errKilled
		}
		// Its goroutines still run. They must not miss a table that the next process has removed.
		if killed.Load() && op.Kind == errorfs.OpOpen && strings.HasSuffix(op.Path, ".sst") {
			select {}
		}
		if isFileSync(machine, op) && syncs.Add(1) == skip+1 {
			machine.FailSync(op.Path)
		}
		return nil
	}))
}

func isFileSync(files vfs.FS, op errorfs.Op) bool {
	if op.Kind != errorfs.OpFileSync && op.Kind != errorfs.OpFileSyncData {
		return false
	}
	info, err := files.Stat(op.Path)
	return err == nil && !info.IsDir()
}

// live checks the data, and writes until the node fails.
func (r *powerRun) live(n *Node, writes bool) error {
	if err := becomeReady(r.t.Context(), n); err != nil {
		return err
	}
	if err := r.compare(n); err != nil || !writes {
		return err
	}
	late := make(chan crash, 1)
	defer time.AfterFunc(patience, func() { late <- crash{} }).Stop()
	if _, err := r.load(n, late); err != nil {
		return err
	}
	return errGoesOn
}

// TestRestoreAfterFailedSync fails each sync of a restore in turn. The restore reports
// it, and the next one is durable.
func TestRestoreAfterFailedSync(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	o := takeOriginal(t)
	for skip := int64(0); ; skip++ {
		machine := faultfs.NewPageCache()
		var syncs atomic.Int64
		var killed atomic.Bool
		err := tryRestore(o, failingSync(machine, skip, &syncs, &killed))
		killed.Store(true)
		if syncs.Load() <= skip {
			if err != nil {
				t.Error(err)
			}
			t.Logf("%d syncs", syncs.Load())
			break
		}
		switch {
		case err != nil:
			restoreOn(t, o, machine)
		case storage.Default == storage.Pebble:
			t.Errorf("sync %d failed, and nobody says so", skip)
		} // RocksDB syncs ingested tables once more, which then succeeds
		wholeOn(t, machine.LosePower(nil))
	}
}
