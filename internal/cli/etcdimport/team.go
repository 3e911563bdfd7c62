package etcdimport

import (
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
)

// team is what the jobs of one import share. Its methods are safe for concurrent use.
type team struct {
	options *Options

	mu      sync.Mutex
	reports map[*job]Progress
	// idleAt has the revision of the source at which each job was last idle, or 0.
	idleAt map[*job]kv.Revision
	idle   bool
}

// report passes on the sum of the jobs' progress. The default tenant's total includes the others.
func (t *team) report(j *job) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reports[j] = j.progress
	sum := Progress{Phase: j.progress.Phase, Position: kv.RevisionMax}
	for _, p := range t.reports {
		if p.Phase == sum.Phase {
			sum.Keys, sum.Bytes = sum.Keys+p.Keys, sum.Bytes+p.Bytes
			sum.Total, sum.Head = max(sum.Total, p.Total), max(sum.Head, p.Head)
			sum.Position = min(sum.Position, p.Position)
		}
	}
	t.options.Progress(sum)
}

// mayEnd takes the revision at which a job is idle, or 0. It reports whether all have been idle at
// the same one: a job that ended alone would miss the changes that the others still follow.
func (t *team) mayEnd(j *job, idleAt kv.Revision) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.idleAt[j] = idleAt
	for _, at := range t.idleAt {
		if at == 0 || at != idleAt {
			return t.idle
		}
	}
	t.idle = true
	return true
}
