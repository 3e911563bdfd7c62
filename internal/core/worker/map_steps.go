package worker

import (
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// mapSteps reports the steps of splits, or of merges, that leaders here have done to
// the system shard. A report has the shard map as it is after the step.
type mapSteps struct {
	calls    *calls
	replicas *Replicas
	// affected returns the shards whose leaders have steps to do by a map.
	affected func(m *placement.Map) []kv.ShardID
	// next returns the map after a leader's last step, if the map lacks that step.
	next func(m *placement.Map, r *replica.Replica) (next placement.Map, ok bool)

	// shards are the affected shards of this worker.
	shards []kv.ShardID
	// reporting means that a report is pending. After an error it is repeated at
	// retryAt, or with the next map.
	reporting bool
	retryAt   wire.Instant
}

// reportTimeout is the time after which an unanswered report is repeated. Until the
// report of a split succeeds, clients can't find the new shard. If the first report did
// succeed, the second has no effect.
const reportTimeout = timing.Commit

// find finds the affected shards by the current shard map.
func (s *mapSteps) find() {
	s.shards, s.retryAt = nil, 0
	for _, shard := range s.affected(s.calls.shards()) {
		if s.replicas.cfg.Slot.has(shard) {
			s.shards = append(s.shards, shard)
		}
	}
}

// report reports the next step that the map lacks, one at a time. It returns whether
// there was one.
func (s *mapSteps) report(now wire.Instant) bool {
	reported := false
	for _, shard := range s.shards {
		r, ok := s.replicas.byShard[shard]
		if !ok || s.reporting || now < s.retryAt || !r.Leading() {
			continue
		}
		next, ok := s.next(s.calls.shards(), r)
		if !ok {
			continue
		}
		s.reporting, reported = true, true
		s.calls.submitOwn(now, kv.SystemShard, Request{
			Map:      &wire.MapRequest{Next: next.Encode()},
			Deadline: now + s.calls.cfg.Timing.Of(reportTimeout),
		}, func(now wire.Instant, r Reply) {
			s.reporting = false
			if r.Err != nil && next.NewerThan(s.calls.shards()) {
				s.retryAt = now + retryMax
				s.calls.rpc.RefreshMap(now) // another change of the map may have come first
			}
		})
	}
	return reported
}

// splitting returns the shards that a map splits.
func splitting(m *placement.Map) []kv.ShardID {
	var list []kv.ShardID
	for i := range m.Shards {
		if m.Shards[i].Split != nil {
			list = append(list, m.Shards[i].ID)
		}
	}
	return list
}

// nextSplitStep returns the map with the new shard, once a leader has split its shard.
func nextSplitStep(m *placement.Map, r *replica.Replica) (next placement.Map, ok bool) {
	if !r.Splits().IsMade() {
		return next, false
	}
	return m.FinishSplit(r.Shard(), r.Revisions().Last()), true
}

// merging returns the shards that may give or take keys by a map.
func merging(m *placement.Map) []kv.ShardID {
	if !m.PlansMerge() {
		return nil
	}
	var list []kv.ShardID
	for i := range m.Shards {
		list = append(list, m.Shards[i].ID)
	}
	return list
}

// nextMergeStep returns the map after the last step of a leader's merge, if the map
// lacks that step.
func nextMergeStep(m *placement.Map, r *replica.Replica) (next placement.Map, ok bool) {
	if r.MergeSource().HasGivenUp() {
		return m.RetryMerge(r.Shard()), true
	}
	d := r.Descriptor()
	if !d.HasTaken() {
		return next, false
	}
	if s := m.Shard(d.Merge.With); s != nil && s.Merge != nil && s.Merge.Number == d.Merge.Number {
		return m.FinishMerge(s.ID), true
	}
	g := m.MergedShard(d.Merge.With)
	if g != nil && g.Open && r.MergeTarget().IsEverywhere() {
		return m.CloseMerge(g.ID), true
	}
	return next, false
}
