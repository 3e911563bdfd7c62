package node

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

var _ meter.Node = (*Node)(nil)

// NodeName implements meter.Node.
func (r *resources) NodeName(id kv.NodeID) string {
	if id == 0 || id == r.self.ID {
		return r.cfg.Name
	}
	for _, node := range r.nodes() {
		if node.ID == id {
			return kv.NodeName(id, node.Name)
		}
	}
	return kv.NodeName(id, "")
}

// TakeSyncs implements meter.Node.
func (r *resources) TakeSyncs() (mean, longest time.Duration) { return r.writer.TakeSyncs() }

// KnownRevision implements meter.Node.
func (s *store) KnownRevision() kv.Revision {
	return max(s.answered.Get(), s.measured.allocated.Get())
}

// publishTimings leaves the timing of each unanswered request with its waiter, for a caller that
// gives up.
func (t *thread) publishTimings() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, timing := range t.worker.Unanswered() {
		if w, ok := t.waiting[id]; ok {
			w.timing = timing
		}
	}
}

// timingAfter extends the published timing to the time that the caller has waited. If ticks are
// missing, the thread hangs in the engine.
func (w *waiter) timingAfter(waited time.Duration) stopwatch.Timing {
	timing := w.timing
	wait, rest := timing.Cause, waited-timing.Stages.Total()
	if rest > 4*tickInterval {
		wait = stopwatch.Wait{Stage: wire.StageEngine}
	}
	timing.Add(wait, rest)
	return timing
}
