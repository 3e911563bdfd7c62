package raftlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

// failedSync returns a machine on which a process ended after a failed sync of its log.
// states has the synced state, and the states after each later Append.
func failedSync(t *testing.T, entryBytes int) (machine *faultfs.PageCache, states []model) {
	t.Helper()
	machine = faultfs.NewPageCache()
	l := mustOpen(t, testOptions(machine))
	state := model{}
	for i, first := range []uint64{1, 3, 5} { // the last entry is replaced each time
		rec := Record{
			Shard: 1, Entries: makeEntries(first, 3, uint64(i)+1, entryBytes),
			Hard: makeHard(uint64(i)+1, 1, 0),
		}
		state = state.clone()
		state.apply(rec)
		states = append(states, state)
		must(t, l.Append([]Record{rec}))
		if i == 0 {
			must(t, l.Sync())
		}
	}
	machine.FailSync(segmentSuffix)
	if err := l.Sync(); !errors.Is(err, syscall.EIO) {
		t.Fatalf("sync: %v", err)
	}
	must(t, l.Close())
	return machine, states
}

// TestFailedSync: the next process finds data in the page cache that a failed sync did
// not write to disk. It relies on that data, so a power loss must not remove it.
func TestFailedSync(t *testing.T) {
	for _, entryBytes := range []int{10, 5000, 30_000} { // 30,000: in several segments
		for _, goOn := range []bool{false, true} {
			machine, states := failedSync(t, entryBytes)
			want := states[2]
			l := mustOpen(t, testOptions(machine))
			if diff := want.diff(l, true); diff != "" {
				t.Fatalf("the next process: %s", diff)
			}
			if goOn {
				rec := Record{Shard: 1, Entries: makeEntries(8, 1, 3, entryBytes)}
				want.apply(rec)
				must(t, l.Append([]Record{rec}))
				must(t, l.Sync())
			}
			l, err := Open(testOptions(machine.LosePower(nil)))
			if err != nil {
				t.Fatalf("%d bytes, go on %v: %v", entryBytes, goOn, err)
			}
			if diff := want.diff(l, true); diff != "" {
				t.Errorf("%d bytes, go on %v: after a loss of power %s", entryBytes, goOn, diff)
			}
			must(t, l.Close())
		}
	}
}

// killedAfter is a file system that a process sees which is killed after so many changes.
func killedAfter(files vfs.FS, changes int) vfs.FS {
	return errorfs.Wrap(files, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
			return nil
		}
		if changes--; changes < 0 {
			return errors.New("killed")
		}
		return nil
	}))
}

// TestRecoveryIsInterrupted kills the process that recovers after a failed sync, at
// each step, and then the next one, with a possible power loss after each. The state
// that a process has recovered completely stays for ever.
func TestRecoveryIsInterrupted(t *testing.T) {
	whole := 0
	for first := 0; whole < 20; first++ {
		whole = 0
		for second := range 20 {
			machine, states := failedSync(t, 3000)
			rng := rand.New(rand.NewPCG(uint64(first), uint64(second)))
			what := fmt.Sprintf("killed after %d changes, then after %d", first, second)
			for i, changes := range []int{first, second} {
				l, err := Open(testOptions(killedAfter(machine, changes)))
				if err == nil {
					states = []model{found(t, l, what, states)}
					_ = l.files.close()
					if i == 0 {
						whole++
					}
				}
				if errors.Is(err, kv.ErrCorrupt) {
					t.Fatalf("%s: %v", what, err)
				}
				if rng.IntN(2) == 0 {
					machine = machine.LosePower(rng)
				}
			}
			l, err := Open(testOptions(machine.LosePower(rng)))
			if err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			found(t, l, what, states)
			must(t, l.Close())
		}
	}
}

// found is the state that a log is in.
func found(t *testing.T, l *Log, what string, states []model) model {
	t.Helper()
	var diffs []string
	for _, m := range states {
		diff := m.diff(l, true)
		if diff == "" {
			return m
		}
		diffs = append(diffs, diff)
	}
	t.Fatalf("%s: the log is in none of %d states: %q", what, len(states), diffs)
	return nil
}
