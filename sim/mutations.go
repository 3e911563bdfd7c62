package sim

// mutation is a deliberate bug: a named mutant.Patch. It is compiled into a separate
// simulator or test, which must find it.
type mutation struct {
	name, file, old, new string
}

// mutations are ordered by layer, from the lowest up.
var mutations = []mutation{
	{
		"deleted-copy-comes-back", "internal/core/replica/remove.go",
		"return id <= kv.ReplicaID(in.number()),", "return id == 0*kv.ReplicaID(in.number()),",
	},
	{
		"new-disk-counts-for-quorum", "internal/core/replica/replica.go",
		" || r.members.isFromOtherDirectory(m) {", " {",
	},
	{
		"catch-up-without-first-range", "internal/core/watch/catchup.go",
		"kv.JoinRanges(ranges); len(c.needed) == 1", "kv.JoinRanges(ranges[1:]); len(c.needed) < 1",
	},
	{
		"batch-compares-old-range", "internal/core/txn/compare.go",
		"if t.hasWrittenIn(c.Keys()) {", "if t.hasWrittenIn(c.Keys()) && !t.isBatch() {",
	},
	{
		"batch-selects-old-keys", "internal/core/mvcc/selection.go",
		"		e.overlay.addProvisionalTo(&answer, req)\n", "",
	},
	{
		"forgotten-is-aborted", "internal/core/worker/coordinator.go",
		"o.Forgotten && t.try.Writes():", "o.Forgotten && !o.Forgotten:",
	},
	{
		"leases-served-while-loading", "internal/core/control/leases.go",
		"l.term != sys.Term() || l.isLoading():", "l.term != sys.Term():",
	},
	{
		"handed-out-untold", "internal/core/wire/raft.go",
		"	buf = appendUint(buf, raftAllocated, uint64(m.Allocated))\n", "",
	},
	{
		"escape-nothing", "internal/core/keyspace/escape.go",
		"buf = append(buf, escape, escapedZero)", "buf = append(buf, escape, terminator)",
	},
	{
		"unescape-nothing", "internal/core/keyspace/escape.go",
		"if plain {",
		"if plain || len(b) > 0 {",
	},
	{
		"body-unchecked", "internal/storage/raftlog/scan.go",
		"if crc32.Checksum(body, castagnoli) != h.bodySum {",
		"if crc32.Checksum(body, castagnoli) == 0 {",
	},
	{
		"tail-kept", "internal/storage/raftlog/group.go",
		"if r.first <= g.last {\n\t\tg.cutFrom(r.first)",
		"if r.first < g.last {\n\t\tg.cutFrom(r.first)",
	},
	{
		"vote-not-replayed", "internal/storage/raftlog/replay.go",
		"g.setHard(hard, place.seg)",
		"hard.vote = 0\n\t\t\tg.setHard(hard, place.seg)",
	},
	{
		"position-not-moved", "internal/storage/raftlog/rewrite.go",
		"state = g.baseSeg == seg || g.hardSeg == seg",
		"state = g.baseSeg == seg && g.hardSeg == seg",
	},
	{
		"value-of-nothing", "internal/core/mvcc/compare.go",
		"if c.Target == kv.CompareValue {", "if c.Target == kv.CompareValue && len(c.Value) > 0 {",
	},
	{
		"version-goes-on", "internal/core/mvcc/evaluate.go",
		"w.Create, w.Version, w.PrevLease = prev.Create, prev.Count+1, prev.Lease",
		"w.Create, w.Version, w.PrevLease = prev.Create, prev.Count, prev.Lease",
	},
	{
		"long-values-remembered-empty", "internal/core/mvcc/pointcache.go",
		"v.Value, v.bare = nil, true", "v.Value = nil",
	},
	{
		"past-read-ahead-as-newest", "internal/core/mvcc/prefetch.go",
		"if derived.seesNewest(at) {", "if derived != nil {",
	},
	{
		"limit-forgets-more", "internal/core/mvcc/page.go",
		"p.full {\n\t\tp.response.More = true",
		"p.full {\n\t\tp.response.More = !p.req.Reverse",
	},
	{
		"delete-under-writes", "internal/core/mvcc/evaluate.go",
		"return Write{Key: v.key, PrevLease: v.Lease, Tombstone: true}, nil",
		"return Write{Key: v.key, Tombstone: true}, nil",
	},
	{
		"sweep-one-more", "internal/core/mvcc/sweepstep.go",
		"if e.rev == k.newest {",
		"if e.rev == k.newest && len(entries) == 1 {",
	},
	{
		"bounds-included", "internal/core/placement/map.go",
		"return bytes.Compare(m.Shards[i].Range.Start, key) > 0",
		"return bytes.Compare(m.Shards[i].Range.Start, key) >= 0",
	},
	{
		"mark-unheeded", "internal/core/oracle/oracle.go",
		"if !o.serving || o.last+count > o.mark {", "if !o.serving {",
	},
	{
		"number-shared", "internal/core/oracle/client.go",
		"base += kv.Revision(d.Count)", "base += kv.Revision(max(d.Count, 1) - 1)",
	},
	{
		"renewal-unlogged", "internal/core/lease/lessor.go",
		"if h.left < h.ttl {\n\t\tl.change(h)", "if h.left < 0 {\n\t\tl.change(h)",
	},
	{
		"expired-alive", "internal/core/lease/lessor.go",
		"case h.revoking || l.expiry(h) <= now && !l.frozen:", "case h.revoking:",
	},
	{
		"lease-detached", "internal/core/lease/lessor.go",
		"h.shards = slices.Insert(slices.Clip(h.shards), i, shard)\n\t\tl.change(h)",
		"h.shards = slices.Insert(slices.Clip(h.shards), i, shard)",
	},
	{
		"votes-of-learners", "internal/core/replica/members.go",
		"case rep.Learner && m.isAssigned(&rep) && m.caughtUp(now, rep.ID):",
		"case rep.Learner && m.isAssigned(&rep):",
	},
	{
		"removed-before-successor", "internal/core/replica/members.go",
		"m.isReplaced(&rep), m.isLeaving(&rep) && (placed || rep.Learner):",
		"m.isReplaced(&rep), m.isLeaving(&rep) && (!placed || rep.Learner):",
	},
	{
		"new-keys-cleared", "internal/core/mvcc/clear.go",
		"return !v.Tombstone && v.mod < c.Revision", "return !v.Tombstone",
	},
	{
		"puts-not-loaded", "internal/core/replica/txn_clear.go",
		"c.put, err = mvcc.KeysWritten(cs.cfg.Engine, cs.cfg.Shard, c.keys(), c.rev)",
		"c.put = new(mvcc.KeySet)",
	},
	{
		"locks-not-loaded", "internal/core/replica/txn_locks.go",
		"l.add(&txnLocks{prepareRecord: *rec, prepareIndex: index})",
		"_ = &txnLocks{prepareRecord: *rec, prepareIndex: index}",
	},
	{
		"follower-asks-nobody", "internal/core/replica/reads.go",
		"rd.wait != 0 && rd.wait <=", "rd.wait <=",
	},
	{
		"follower-reads-unclosed", "internal/core/replica/reads_follower.go",
		"return revisionRead(req, current) <= s.closed.upTo", "return true",
	},
	{
		"follower-behind", "internal/core/replica/reads.go",
		" && rd.wait <= s.state.applied.Index", "",
	},
	{
		"follower-told-by-old-leader", "internal/core/replica/reads_leader.go",
		"if !known || !s.canServe() || !s.HoldsLease(now) {", "if !known || !s.canServe() {",
	},
	{
		"closed-over-locks", "internal/core/replica/closing.go",
		"	c.closed.advance(min(c.state.applied.Ordered, c.locks.lowest()))\n	return nil",
		"	c.closed.advance(c.state.applied.Ordered)\n	return nil",
	},
	{
		"untold-forgotten", "internal/core/replica/txn_recovery.go",
		"!o.unresolved && !o.forgetting", "!o.forgetting",
	},
	{
		"memory-outlives-state", "internal/core/mvcc/derived.go",
		"	d.clearCaches()\n	if d.through", "	if d.through",
	},
	{
		"held-for-ever", "internal/core/replica/submit.go",
		"r.queue.writesPaused = paused", "r.queue.writesPaused = r.queue.writesPaused || paused",
	},
	{
		"sweep-under-readers", "internal/core/replica/sweep.go",
		"limit = min(limit, rd.at)", "limit = min(limit, 2*rd.at)",
	},
	{
		"closed-without-lease", "internal/core/replica/closing.go",
		"case c.HoldsLease(now):", "case now > 0:",
	},
	{
		"closed-unconfirmed", "internal/core/replica/closing.go",
		"case c.confirmedAt() > c.closed.offeredAt:", "case now > c.closed.offeredAt:",
	},
	{
		"promise-at-once", "internal/core/replica/closing.go",
		"if index >= p.index {", "if index > 0 {",
	},
	{
		"peer-forgotten", "internal/core/member/member.go",
		"	m.recorded[peer] = inc\n", "	delete(m.recorded, peer)\n",
	},
	{
		"read-locks-shared-with-writes", "internal/core/txn/plan.go",
		"lock.Write = lock.Write || writes", "lock.Write = lock.Write || writes && fresh",
	},
	{
		"past-unlimited", "internal/core/txn/evaluate.go",
		"if n := p.req.Fit(out.KVs); n < len(out.KVs) {",
		"if n := p.req.Fit(out.KVs); n < 0 {",
	},
	{
		"batch-blind-to-itself", "internal/core/txn/evaluate.go",
		"			view.Overlay.Add(seq, mvcc.Provisional(seq), eval.Writes)\n", "",
	},
	{
		"batch-runs-the-expired", "internal/core/worker/batches.go",
		"{ return !b.members[i].done }", "{ return true }",
	},
	{
		"batch-expires-for-certain", "internal/core/worker/calls.go",
		"try != nil && try.Writes() {", "try != nil && !try.Writes() {",
	},
	{
		"batch-uses-skipped-keys", "internal/core/txn/batch.go",
		"case len(t.skipped) > 0 &&", "case len(t.skipped) < 0 &&",
	},
	{
		"batch-regroups-while-committing", "internal/core/worker/batches.go",
		"case b.committing:", "case b.committing && b.try == nil:",
	},
	{
		"batch-passes-decided-locks", "internal/core/replica/txn_wait.go",
		"func(*txnLocks) bool { return true }", "stays",
	},
	{
		"forwarded-twice", "internal/core/worker/shard_calls.go",
		" || req.Sequence != nil ||", " ||",
	},
	{
		"batch-takes-one-revision", "internal/core/worker/coordinator.go",
		"t.askRevision(t.try.Revisions(), t.commit)", "t.askRevision(1, t.commit)",
	},
	{
		"past-unplanned", "internal/core/txn/plan.go",
		"read := spreadRead{req: req}", "read := spreadRead{}",
	},
	{
		"compared-range-unlocked", "internal/core/txn/compare.go",
		"part.prepare.Locks = append(part.prepare.Locks, wire.Lock{Range: in})",
		"_ = wire.Lock{Range: in}",
	},
	{
		"answered-range-unlocked", "internal/core/txn/plan.go",
		"		if req.Revision == 0 {", "		if req.Revision < 0 {",
	},
	{
		"watches-leak", "internal/core/watch/hub.go",
		"	w.stream.remove(w)\n	h.load.Watches--\n",
		"	w.stream.remove(w)\n",
	},
	{
		"sub-order-lost", "internal/core/watch/reader.go",
		"cmp.Compare(a.Sub, b.Sub))", "0)",
	},
	{
		"progress-too-early", "internal/core/watch/progress.go",
		"if w.state != ended && w.position() < p.at {",
		"if w.state == synced && w.position() < p.at {",
	},
	{
		"old-map-taken", "internal/core/shardrpc/map.go",
		"if !m.NewerThan(c.shards) {", "if m.Version() == c.shards.Version() {",
	},
	{
		"lease-lost-without-a-word", "internal/core/control/leases.go",
		"&wire.Response{Code: wire.CodeLeaseNotFound, Text: text}", "&wire.Response{Text: text}",
	},
	{
		"end-unlogged", "internal/core/control/revocation_queue.go",
		" && (*list)[0].batch <= logged;", ";",
	},
	{
		"removed-copy-kept", "internal/core/worker/removal.go",
		"case removed != 0 && removed == r.ID():", "case removed != 0 && removed > r.ID():",
	},
	{
		"parts-unaligned", "internal/core/worker/scan.go",
		"if !c.req.Range.Serializable {\n\t\treturn false\n\t}",
		"if p != nil {\n\t\treturn false\n\t}",
	},
	{
		"errors-at-once", "internal/core/replica/txn_queue.go",
		"	if dependsOnState(err) {", "	if errors.Is(err, kv.ErrStopped) {",
	},
	{
		"history-skipped-too-far", "internal/core/mvcc/historyrange.go",
		"p.skipTo(min(rev-1, p.UpTo))", "p.skipTo(min(rev, p.UpTo))",
	},
	{
		"write-within-long-txn", "internal/core/replica/txn_queue.go",
		"q.locks.blocksTxn(it.req) || q.writesHeld(it.req)", "q.locks.blocksTxn(it.req)",
	},
	{
		"lock-within-long-txn", "internal/core/replica/txn_wait.go",
		"p.queue.holdsAgainst(w.set) || ", "",
	},
	{
		"long-txn-keeps-its-revision", "internal/core/mvcc/evaluate.go",
		"	r.results(e.response.Results)\n", "",
	},
	{
		"write-within-key-list", "internal/core/mvcc/request.go",
		"addSpans(op.Txn, reads, writes, pastReads)",
		"addSpans(op.Txn, reads, pastReads, pastReads)",
	},
	{
		"key-list-of-one-part", "internal/core/mvcc/evaluate.go",
		"			return ErrUnfinished\n", "			return nil\n",
	},
}
