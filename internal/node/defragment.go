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

// defragmentation is the engine's last run of ReclaimAll.
type defragmentation struct {
	mu sync.Mutex
	// done is nil before the first run.
	done <-chan struct{}
}

// Defragment implements kv.Maintainer. The quota leaves out garbage, but by an estimate. That is
// too low if deleted values compressed worse than the others, and with RocksDB after a restart.
func (n *Node) Defragment(ctx context.Context) error {
	s := n.space
	begin, tick := time.After(defragmentPause), time.Tick(spacePause)
	var done <-chan struct{}
	for done != nil || s.isOverQuota() {
		select {
		case <-tick:
		case <-begin:
			if done = s.reclaimAll(); done == nil {
				return nil
			}
		case <-done:
			time.Sleep(spacePause) // for the next measurement
			return nil
		case <-ctx.Done():
			return fmt.Errorf("%w: this node is still freeing space", kv.ErrTimeout)
		case <-s.stopping.Done():
			return kv.ErrStopped
		}
	}
	return nil
}

func (s *space) isOverQuota() bool {
	m := s.last.Load()
	return m != nil && m.overQuota()
}

// reclaimAll has the engine free all garbage, unless it is doing so already. It returns nil if the
// disk has no room for that.
func (s *space) reclaimAll() (done <-chan struct{}) {
	d := &s.defragmentation
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.done != nil {
		select {
		case <-d.done:
		default:
			return d.done
		}
	}
	m := s.last.Load()
	if m.totalBytes > 0 && m.freeBytes-m.reserveBytes < m.inUseBytes {
		s.log.Warn("not defragmenting: the disk has no room for a second copy of the data",
			"in_use_bytes", m.inUseBytes, "free_bytes", m.freeBytes)
		return nil
	}
	s.log.Info("defragmenting: the node is over its quota", "in_use_bytes", m.inUseBytes)
	d.done = s.engine.ReclaimAll()
	return d.done
}
