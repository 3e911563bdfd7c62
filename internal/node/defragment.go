package node

import (
	"cmp"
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
func (n *Node) Defragment(ctx context.Context) (err error) {
	s := n.space
	begin, tick := time.After(defragmentPause), time.Tick(spacePause)
	var done <-chan struct{}
	for done != nil || s.isOverQuota() {
		select {
		case <-tick:
		case <-begin:
			if done, err = s.reclaimAll(); err != nil {
				return err
			}
		case <-done:
			time.Sleep(spacePause) // for the next measurement
			return nil
		case <-ctx.Done():
			if done == nil {
				_, err = s.reclaimAll()
			}
			return cmp.Or(err, fmt.Errorf("%w: this node is still freeing space", kv.ErrTimeout))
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

// reclaimAll has the engine free all garbage, unless it is doing so already.
func (s *space) reclaimAll() (done <-chan struct{}, err error) {
	d := &s.defragmentation
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.done != nil {
		select {
		case <-d.done:
		default:
			return d.done, nil
		}
	}
	m := s.last.Load()
	if m.totalBytes > 0 && m.freeBytes-m.reserveBytes < m.inUseBytes {
		s.log.Warn("not defragmenting: the disk has no room for a second copy of the data",
			"in_use_bytes", m.inUseBytes, "free_bytes", m.freeBytes)
		return nil, kv.Because(kv.ErrNoSpace, "the disk has no room for a second copy of the data")
	}
	s.log.Info("defragmenting: the node is over its quota", "in_use_bytes", m.inUseBytes)
	d.done = s.engine.ReclaimAll()
	return d.done, nil
}
