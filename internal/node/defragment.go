package node

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// defragmentPause is how long Defragment waits before it begins. It usually follows a compaction,
// which alone brings the node below its quota within that time.
const defragmentPause = 2 * flushPause

// defragmentation has the engine's current run of ReclaimAll.
type defragmentation struct {
	mu sync.Mutex
	// run is nil between runs.
	run *reclaimRun
}

func (d *defragmentation) isRunning() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.run != nil
}

// reclaimRun is a run of ReclaimAll. err is set before done is closed.
type reclaimRun struct {
	done chan struct{}
	err  error
}

// Defragment implements kv.Maintainer. The quota leaves out garbage, but by an estimate. That is
// too low if deleted values compressed worse than the others, and with RocksDB after a restart.
func (n *Node) Defragment(ctx context.Context) error {
	s := n.space
	if !s.staysOverQuota(ctx) {
		return nil
	}
	if s.stopping.Err() != nil {
		return kv.ErrStopped
	}
	run, err := s.reclaimAll()
	if err != nil {
		return err
	}
	select {
	case <-run.done:
		time.Sleep(spacePause) // for the next measurement
		return run.err
	case <-ctx.Done():
		return fmt.Errorf("%w: this node is still freeing space", kv.ErrTimeout)
	case <-s.stopping.Done():
		return kv.ErrStopped
	}
}

// staysOverQuota reports whether the node is over its quota for defragmentPause, or until ctx ends.
func (s *space) staysOverQuota(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, defragmentPause)
	defer cancel()
	for tick := time.Tick(spacePause); s.isOverQuota(); {
		select {
		case <-tick:
		case <-ctx.Done():
			return true
		case <-s.stopping.Done():
			return true
		}
	}
	return false
}

func (s *space) isOverQuota() bool {
	m := s.last.Load()
	return m != nil && m.overQuota()
}

// reclaimAll has the engine free all garbage, unless it is doing so already.
func (s *space) reclaimAll() (*reclaimRun, error) {
	d := &s.defragmentation
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.run != nil {
		return d.run, nil
	}
	m := s.last.Load()
	if m.totalBytes > 0 && m.freeBytes-m.reserveBytes < m.inUseBytes {
		s.log.Warn("not defragmenting: the disk has no room for a second copy of the data",
			"in_use_bytes", m.inUseBytes, "free_bytes", m.freeBytes)
		return nil, kv.Because(kv.ErrNoSpace, "the disk has no room for a second copy of the data")
	}
	s.log.Info("defragmenting: the node is over its quota", "in_use_bytes", m.inUseBytes)
	run := &reclaimRun{done: make(chan struct{})}
	d.run = run
	go func() {
		defer close(run.done)
		if err := s.engine.ReclaimAll(); err != nil && s.stopping.Err() != nil {
			run.err = kv.ErrStopped
		} else if err != nil {
			s.log.Warn("defragmenting failed", "err", err)
			run.err = fmt.Errorf("defragmenting: %w", err)
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		d.run = nil
	}()
	return run, nil
}
