package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miruvor/miruvor/internal/testing/history"
)

const (
	// machinePause is the pause between two tests of the machine's disk.
	machinePause = 250 * time.Millisecond
	// stallMin is the time from which on a sync or a late wake-up counts as a stall of
	// the machine.
	stallMin = 300 * time.Millisecond
)

// machine watches the disk and the processors that the nodes and this process share: if
// other processes keep them busy for seconds, no cluster can recover in time.
type machine struct {
	mu sync.Mutex
	// syncs has the durations of syncs of one page, with their times.
	syncs []syncTime
	// stalled is the total duration of the syncs that took too long, and of late
	// wake-ups of this process.
	stalled time.Duration
}

type syncTime struct{ at, took time.Duration }

// run writes a page to a file in dir again and again, until ctx ends.
func (m *machine) run(ctx context.Context, h *history.History, dir string) error {
	file, err := os.Create(filepath.Join(dir, "probe"))
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	page := make([]byte, 4096)
	for ctx.Err() == nil {
		begin := h.Now()
		if _, err := file.WriteAt(page, 0); err != nil {
			return err
		}
		if err := unix.Fdatasync(int(file.Fd())); err != nil {
			return fmt.Errorf("%s: %w", file.Name(), err)
		}
		synced := h.Now()
		wait(ctx, machinePause)
		m.add(begin, synced-begin, h.Now()-synced-machinePause)
	}
	return nil
}

// add records the duration of a sync, and the delay of the wake-up after it.
func (m *machine) add(at, took, late time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.syncs = append(m.syncs, syncTime{at, took})
	for _, lost := range []time.Duration{took, late} {
		if lost >= stallMin {
			m.stalled += lost
		}
	}
}

// stalledFor returns how long the machine has stalled so far.
func (m *machine) stalledFor() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.stalled
}

// slowest returns the duration of the slowest sync.
func (m *machine) slowest() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	var longest time.Duration
	for _, s := range m.syncs {
		longest = max(longest, s.took)
	}
	return longest
}
