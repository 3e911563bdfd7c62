package node

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/miruvor/miruvor/internal/node/repair"
)

// TestKilledBeforePowerLoss kills a node at any change to its files, reads everything
// with the next one, and then cuts the power. All data that was read must be there,
// even if it depends on file names that the killed process had not synced.
func TestKilledBeforePowerLoss(t *testing.T) {
	t.Parallel()
	for seed := range uint64(tries(powerSeeds)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			run := newPowerRun(t, seed, DurabilitySync)
			for range 6 {
				most := []int64{30, 300}[run.rng.IntN(2)]
				if err := run.killedAfter(run.rng.Int64N(most)); err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
				if err := run.killedAfter(never); err != nil {
					t.Fatalf("seed %d, the next process: %v", seed, err)
				}
				run.disk = run.disk.CrashClone(vfs.CrashCloneCfg{
					UnsyncedDataPercent: []int{0, 50}[run.rng.IntN(2)], RNG: run.rng,
				})
				problems, err := repair.CheckFS(run.disk, powerDir, nil)
				if err != nil || len(problems) > 0 {
					t.Fatalf("seed %d, after a loss of power: %v, %v", seed, problems, err)
				}
			}
		})
	}
}

// unlocked has no locks: a killed process loses its own.
type unlocked struct{ vfs.FS }

func (unlocked) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// killedAfter runs a node that checks the data and writes, until it is killed after so
// many changes. With never it only checks.
func (r *powerRun) killedAfter(changes int64) error {
	var count atomic.Int64
	var killed atomic.Bool
	files := errorfs.Wrap(unlocked{r.disk}, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite &&
			(killed.Load() || count.Add(1) > changes) {
			killed.Store(true)
			return errKilled
		}
		return nil
	}))
	n, err := Start(r.config(files))
	if err == nil {
		err = r.live(n, changes != never)
		killed.Store(true)
		go func() { _ = n.Stop(context.Background()) }()
	}
	return r.meant(err, count.Load() > changes)
}
