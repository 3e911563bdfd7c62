package sim

// mergeMutations are deliberate bugs of merges.
var mergeMutations = []mutation{
	{
		"watch-without-givers-history", "internal/replica/feed.go",
		"		part.Giver, part.Unmoved = f.state.desc.Merge.With, f.taker.unmoved.history\n", "",
	},
	{
		"merge-with-locks", "internal/replica/giver.go",
		"len(v.clearings.locks.order) == 0 && len(v.queue.evaluated) == 0",
		"len(v.queue.evaluated) == 0",
	},
	{
		"snapshot-before-given", "internal/worker/snapshot.go",
		"	if !desc.HasTaken() {\n", "	if desc.HasTaken() {\n",
	},
	{
		"take-before-given", "internal/replica/taker.go",
		"return !given || t.splits.cleaning.on, err",
		"return !given && t.splits.cleaning.on, err",
	},
	{
		"forget-giver-early", "internal/replica/taker.go",
		"t.took, t.reported = true, nil", "t.took = true",
	},
	{
		"merge-keeps-changes", "internal/rangestat/reshape.go",
		"	x.recent = newChanges(x.bounds.ChangesMax, max(through, x.recent.through))\n", "",
	},
	{
		"merge-without-givers-changes", "internal/rangestat/reshape.go",
		"	x.recent.join(&upper.recent)\n", "",
	},
	{
		"merge-without-leases", "internal/replica/leasestates.go",
		"given.Follows(state) {", "given.Follows(state) && id == 0 {",
	},
	{
		"merge-revives-lease", "internal/replica/leasestates.go",
		"s.write(b, leaseIn{giver, id}, keyspace.LeaseState{}))", "nil)",
	},
	{
		"merge-hides-outcomes", "internal/replica/outcomes.go",
		"o != nil || d.reshaping.recordsIn == 0 {",
		"o != nil || d.reshaping.recordsIn != d.cfg.Shard {",
	},
	{
		"merge-keeps-events", "internal/replica/taker.go",
		"if t.feed.buffer.on { // which", "if t.feed.buffer.on && t.took { // which",
	},
	{
		"merge-moves-no-history", "internal/mvcc/split.go",
		"if !h.Keys.Contains(user) {", "if h.UpTo == 0 || !h.Keys.Contains(user) {",
	},
	{
		"merge-repeats-moved-events", "internal/mvcc/history.go",
		"if other != c && compareHistory(other, c) == 0 {", "if other == nil {",
	},
	{
		"members-change-amid-merge", "internal/replica/members.go",
		"!= m.state.desc.RangeEpoch || m.state.desc.IsFixed() {",
		"!= m.state.desc.RangeEpoch {",
	},
}
