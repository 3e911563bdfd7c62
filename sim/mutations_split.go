package sim

// splitMutations are deliberate bugs of splits.
var splitMutations = []mutation{
	{
		"split-block-uncounted", "internal/core/mvcc/derived.go",
		"d.counts.Split(kept.End, resp.Count)", "d.counts.Split(kept.End, 0*resp.Count)",
	},
	{
		"split-with-locks", "internal/core/replica/split.go",
		"len(s.locks.order) == 0 && len(s.queue.evaluated) == 0", "len(s.queue.evaluated) == 0",
	},
	{
		"split-with-writes-in-flight", "internal/core/replica/split.go",
		"len(s.locks.order) == 0 && len(s.queue.evaluated) == 0", "len(s.locks.order) == 0",
	},
	{
		"serve-while-frozen", "internal/core/replica/group.go",
		"return g.role.serving && g.role.pause != frozen", "return g.role.serving",
	},
	{
		"child-misses-new-history", "internal/core/replica/group.go",
		"if split := g.state.desc.Split; split != nil {",
		"if split := g.state.desc.Split; split != nil && rev == 0 {",
	},
	{
		"child-misses-old-history", "internal/core/replica/split.go",
		"return divides && s.isCopying()", "return divides && s.isCopying() && s.role.leader",
	},
	{
		"copy-from-the-start", "internal/core/replica/split.go",
		"s.copying.done = len(in.rest) == 0", "s.copying.done = true",
	},
	{
		"child-begins-anew", "internal/core/replica/split.go",
		"Revision: s.state.applied.Revision, Ordered: s.state.applied.Ordered,",
		"Revision: kv.FirstRevision,",
	},
	{
		"child-without-floor", "internal/core/replica/split.go",
		"	if s.state.compacted > 0 {", "	if s.state.compacted < 0 {",
	},
	{
		"child-without-leases", "internal/core/mvcc/split.go",
		"	spans := indexSpans(h.From, h.UpTo+1)\n",
		"	spans := indexSpans(h.From, h.UpTo+1)\n	spans[1].Start = spans[1].End\n",
	},
	{
		"oracle-below-the-log", "internal/core/replica/system_map.go",
		"above > c.oracleMark.mark {", "above < 0 {",
	},
	{
		"child-with-old-lease-states", "internal/core/replica/leasestates.go",
		"split := s.state.desc.Split; split != nil {",
		"split := s.state.desc.Split; split != nil && id == 0 {",
	},
	{
		"lease-without-children", "internal/core/placement/split.go",
		"followSplit(m.Shards[i].Parent, m.Shards[i].ID)", "_ = i",
	},
	{
		"lease-without-planned-child", "internal/core/placement/split.go",
		"			first = min(first, planned.Child)\n", "",
	},
	{
		"lease-of-half-a-shard", "internal/core/replica/leases.go",
		"req.Op != wire.LeaseActivate && req.Splits != l.state.desc.Splits:",
		"req.Op != wire.LeaseActivate && req.Splits > l.state.desc.Splits:",
	},
	{
		"snapshot-before-split", "internal/core/replica/snapshot.go",
		"return st.desc.Range(), err == nil", "return kv.Range{End: []byte{}}, err == nil",
	},
	{
		"split-untold-after-restart", "internal/core/worker/worker.go",
		"	w.findSteps()\n	w.tenants.opened", "	w.tenants.opened",
	},
	{
		"child-not-durable", "sim/split.go",
		"n.flush()", "",
	},
	{
		"members-forget-split", "internal/core/replica/members.go",
		"	next.Split = m.state.desc.Split // which may have begun after the proposal\n", "",
	},
	{
		"reads-of-given-up-keys", "internal/core/replica/split.go",
		"	s.reads.refuseOthers(out)\n", "",
	},
	{
		"events-of-given-up-keys", "internal/core/replica/split.go",
		"	s.feed.refuseOthers(out)\n", "",
	},
	{
		"two-first-leaders", "internal/core/replica/split.go",
		"first := s.role.leader && e.GetTerm() == s.role.term", "first := s.role.leader",
	},
	{
		"split-at-the-edge", "internal/core/mvcc/middle.go",
		"least := max(total/smallestPart, 1)", "least := int64(1)",
	},
	{
		"split-beside-split", "internal/core/placement/reports.go",
		"len(st.Replicas) == len(s.Nodes) && s.Split == nil &&",
		"len(st.Replicas) == len(s.Nodes) &&",
	},
	{
		"split-amid-moves", "internal/core/placement/autosplit.go",
		"placed && r.isPlaced(s)", "placed && r.leaders[s.ID] != nil",
	},
	{
		"split-half-grown", "internal/core/placement/autosplit.go",
		"st.Bytes >= p.SplitBytes &&", "st.Bytes >= p.SplitBytes/2 &&",
	},
}
