package sim

// mergeMutations are deliberate bugs of merges.
var mergeMutations = []mutation{
	{
		"watch-without-sources-history", "internal/core/replica/feed.go",
		"it.Source, it.Unmoved = f.state.desc.Merge.With, f.mergeTarget.unmoved.history\n", "",
	},
	{
		"merge-with-locks", "internal/core/replica/merge_source.go",
		"len(v.clearings.locks.order) == 0 && len(v.queue.evaluated) == 0",
		"len(v.queue.evaluated) == 0",
	},
	{
		"snapshot-before-given", "internal/core/worker/snapshot.go",
		"	if !desc.HasTaken() {\n", "	if desc.HasTaken() {\n",
	},
	{
		"take-before-given", "internal/core/replica/merge_target.go",
		"return !given || t.splits.cleaning.on, err",
		"return !given && t.splits.cleaning.on, err",
	},
	{
		"forget-source-early", "internal/core/replica/merge_target.go",
		"t.took, t.reported = true, nil", "t.took = true",
	},
	{
		"merge-keeps-changes", "internal/core/rangestat/reshape.go",
		"	x.recent = newChanges(x.bounds.ChangesMax, max(through, x.recent.through))\n", "",
	},
	{
		"merge-without-sources-changes", "internal/core/rangestat/reshape.go",
		"	x.recent.join(&upper.recent)\n", "",
	},
	{
		"merge-without-leases", "internal/core/replica/leasestates.go",
		"given.Follows(state) {", "given.Follows(state) && id == 0 {",
	},
	{
		"merge-revives-lease", "internal/core/replica/leasestates.go",
		"s.write(b, leaseIn{source, id}, keyspace.LeaseState{}))", "nil)",
	},
	{
		"merge-hides-outcomes", "internal/core/replica/txn_outcomes.go",
		"o != nil || d.reshaping.recordsIn == 0 {",
		"o != nil || d.reshaping.recordsIn != d.cfg.Shard {",
	},
	{
		"merge-keeps-events", "internal/core/replica/merge_target.go",
		"if t.feed.buffer.on { // which", "if t.feed.buffer.on && t.took { // which",
	},
	{
		"merge-moves-no-history", "internal/core/mvcc/split.go",
		"if !h.Keys.Contains(user) {", "if h.UpTo == 0 || !h.Keys.Contains(user) {",
	},
	{
		"merge-repeats-moved-events", "internal/core/mvcc/history.go",
		"if other != c && compareHistory(other, c) == 0 {", "if other == nil {",
	},
	{
		"members-change-amid-merge", "internal/core/replica/members.go",
		"!= m.state.desc.RangeEpoch || m.state.desc.IsFixed() {",
		"!= m.state.desc.RangeEpoch {",
	},
}
