package mutant

// patches are the bugs, by file. Code and patches change together: TestPatchesApply fails
// where the source of a patch has changed.
var patches = []Patch{
	{
		"internal/core/compare/digest.go",
		`func (h *hasher) add(key, value []byte) {
`,
		`func (h *hasher) add(key, value []byte) {
	if mutant.Is(mutant.HashKeysOnly) {
		value = nil
	}
`,
	},
	{
		"internal/core/health/disk.go",
		`if d.delay() < c.hungAfter() {`,
		`if d.delay() < c.hungAfter() || mutant.Is(mutant.TrustAnswers) {`,
	},
	{
		"internal/core/health/findings.go",
		`return f.Severity == kv.SeverityFailed &&`,
		`return f.Severity == kv.SeverityFailed && !mutant.Is(mutant.CountFailed) &&`,
	},
	{
		"internal/core/control/compaction.go",
		`		c.term, c.level, c.floors, c.scan = c.plane.term, 0, nil, floorScan{}
`,
		`		c.term, c.level, c.floors, c.scan = c.plane.term, 0, nil, floorScan{}
		if mutant.Is(mutant.ForgetFloor) {
			c.level, c.mapVersion = sys.Compacted(), c.plane.cfg.Map().Version()
		}
`,
	},
	{
		"internal/core/control/leases_load.go",
		`		l.Load(at.began, id, r)
`,
		`		if mutant.Is(mutant.ExpireEarly) {
			r.LeftMillis /= 2
		}
		l.Load(at.began, id, r)
`,
	},
	{
		"internal/core/control/leases.go",
		`	if e.batch > sys.LeaseRecords().Batch() {
`,
		`	unlogged := mutant.Is(mutant.RenewUnlogged) && e.req.Op == wire.LeaseKeepAlive
	if e.batch > sys.LeaseRecords().Batch() && !unlogged {
`,
	},
	{
		"internal/core/control/leases.go",
		`		if e.batch = l.Extend(now, id); e.batch > sys.LeaseRecords().Batch() {
`,
		`		if e.batch = l.Extend(now, id); e.batch > sys.LeaseRecords().Batch() && !unlogged {
`,
	},
	{
		"internal/core/control/revisions.go",
		`	p.proposeMark(sys, p.oracle.Start(p.mark))
`,
		`	mark := p.mark
	if mutant.Is(mutant.ReuseRevision) {
		mark = max(kv.FirstRevision, mark-1000)
	}
	p.proposeMark(sys, p.oracle.Start(mark))
`,
	},
	{
		"internal/core/control/revocation.go",
		`	e.step, e.open, e.failed, e.outdated, e.since = step, 0, false, false, now
`,
		`	if step == stepClose && mutant.Is(mutant.EndUnclosed) {
		step = stepKeys
	}
	e.step, e.open, e.failed, e.outdated, e.since = step, 0, false, false, now
`,
	},
	{
		"internal/core/member/member.go",
		`	other := known != 0 && !m.id.has(known)
`,
		`	other := known != 0 && !m.id.has(known) && !mutant.Is(mutant.RejoinAsVoter)
`,
	},
	{
		"internal/core/mvcc/rangecache.go",
		`	own, other := l.trees(n)
`,
		`	_, live := l.keys.Get(n)
	if _, dead := l.dead.Get(n); !live && !dead && mutant.Is(mutant.ListOldKeys) {
		return
	}
	own, other := l.trees(n)
`,
	},
	{
		"internal/core/mvcc/derived.go",
		"d.points.clear(); d.ranges != nil",
		"d.points.clear(); d.ranges != nil && !mutant.Is(mutant.KeepLists)",
	},
	{
		"internal/core/mvcc/pointcache.go",
		"func (c *PointCache) write(v version) {\n",
		`func (c *PointCache) write(v version) {
	if changes++; mutant.Is(mutant.StaleRecent) && changes%8 == 0 {
		return
	}
`,
	},
	{
		"internal/core/mvcc/pointcache.go",
		"// pointOverhead estimates",
		`// changes counts for a bug that misses some.
var changes int

// pointOverhead estimates`,
	},
	{
		"internal/core/rangestat/changes.go",
		`	n := int64(0)
	for i := len(c.runs) - 1; i >= 0; i-- {
`,
		`	n := int64(0)
	if mutant.Is(mutant.CountLate) {
		return n
	}
	for i := len(c.runs) - 1; i >= 0; i-- {
`,
	},
	{
		"internal/core/replica/system_alarms.go",
		"\ta.applied = keyspace.Alarms{Index: e.GetIndex(), Raised: raised}",
		`	a.applied = keyspace.Alarms{Index: e.GetIndex(), Raised: raised}
	if mutant.Is(mutant.ForgetAlarms) {
		return nil
	}`,
	},
	{
		"internal/core/replica/ready.go",
		`	if !changed || out.Batch == nil {`,
		`	lost := mutant.Is(mutant.LoseApplied) && r.state.applied.Index%8 != 0
	if !changed || out.Batch == nil || lost {`,
	},
	{
		"internal/core/replica/txn_locks.go",
		"func (l *locks) cleared() []mvcc.Cleared {",
		`func (l *locks) cleared() []mvcc.Cleared {
	if mutant.Is(mutant.ReadHalfCleared) {
		return nil
	}`,
	},
	{
		"internal/core/replica/closing.go",
		`	if slices.ContainsFunc(c.queue.evaluated, (*pendingTxn).writes) {
		last = min(last, c.state.applied.Ordered)
	}
	return last
`,
		`	if mutant.Is(mutant.CloseInFlight) {
		return closable
	}
	if slices.ContainsFunc(c.queue.evaluated, (*pendingTxn).writes) {
		last = min(last, c.state.applied.Ordered)
	}
	return last
`,
	},
	{
		"internal/core/replica/closing.go",
		`	if len(c.proposals.inflight) > 0 {
`,
		`	closable := last
	if len(c.proposals.inflight) > 0 {
`,
	},
	{
		"internal/core/mvcc/derived.go",
		"d.bounds.BlockKeys > 0",
		"d.bounds.BlockKeys > 0 && !(mutant.Is(mutant.KeepCounts) && d.counts != nil)",
	},
	{
		"internal/core/replica/txn_decide.go",
		`		d.revisions.source.decided(rev)
		h.waiting = append(h.waiting, from)
	}
}`,
		`		d.revisions.source.decided(rev)
		h.waiting = append(h.waiting, from)
		if mutant.Is(mutant.AnswerBeforeRecord) {
			d.answer(from, outcomeResponse(&outcome{
				state: wire.OutcomeCommitted, revision: req.Revision,
			}), out)
		}
	}
}`,
	},
	{
		"internal/core/replica/txn_decide.go",
		"\tif rev <= h.lower || rev <= d.closed.upTo {",
		"\tif rev <= h.lower || rev <= d.closed.upTo && !mutant.Is(mutant.ClosePastLock) {",
	},
	{
		"internal/core/replica/leader_lease.go",
		"\tif g.leaderLease.disabled {",
		"\tif g.leaderLease.disabled && !mutant.Is(mutant.RenewAfterTransfer) {",
	},
	{
		"internal/core/replica/leader_lease.go",
		"func (g *group) HoldsLease(now wire.Instant) bool {",
		`func (g *group) HoldsLease(now wire.Instant) bool {
	if mutant.Is(mutant.SkipLeaseCheck) {
		return true
	}`,
	},
	{
		"internal/core/replica/leader_lease.go",
		"func (g *group) refuseVote(now wire.Instant, m *raftpb.Message) bool {",
		`func (g *group) refuseVote(now wire.Instant, m *raftpb.Message) bool {
	if mutant.Is(mutant.PromiseNothing) {
		return false
	}`,
	},
	{
		"internal/core/replica/txn_locks.go",
		"\tlowest := kv.RevisionMax",
		`	lowest := kv.RevisionMax
	if mutant.Is(mutant.ClosePastLock) {
		return lowest
	}`,
	},
	{
		"internal/core/replica/txn_locks.go",
		"func (l *locks) blocksRead(spans []kv.Range, at kv.Revision) bool {",
		`func (l *locks) blocksRead(spans []kv.Range, at kv.Revision) bool {
	if mutant.Is(mutant.ReadPastLock) {
		return false
	}`,
	},
	{
		"internal/core/replica/txn_locks.go",
		`	for _, h := range l.order {
		lowest = min(lowest, h.lower)
	}
`,
		`	for _, h := range l.order {
		if h.clear == nil || !mutant.Is(mutant.CloseHalfCleared) {
			lowest = min(lowest, h.lower)
		}
	}
`,
	},
	{
		"internal/core/replica/txn_locks.go",
		`		return h.clear == nil || !l.clearings.admits(h, req)
`,
		`		return h.clear == nil ||
			!l.clearings.admits(h, req) && !mutant.Is(mutant.WriteHalfCleared)
`,
	},
	{
		"internal/core/replica/txn_prepare.go",
		`		p.queue.needsRevisionUpTo(w.numbered) {
		return
	}
`,
		`		p.queue.needsRevisionUpTo(w.numbered) {
		if !mutant.Is(mutant.PrepareBeforeApply) {
			return
		}
	}
`,
	},
	{
		"internal/core/replica/txn_prepare.go",
		`	p.locks.add(h)
}
`,
		`	p.locks.add(h)
	if mutant.Is(mutant.PrepareBeforeApply) {
		h.prepareIndex = 1
		p.answerPrepared(h, out)
		h.prepareIndex = 0
	}
}
`,
	},
	{
		"internal/core/replica/txn_propose.go",
		"\t\tq.proposals.add(it)",
		`		q.proposals.add(it)
		if mutant.Is(mutant.AnswerBeforeCommit) {
			q.proposals.finish(it, out)
		}`,
	},
	{
		"internal/core/replica/reads_leader.go",
		"\tif rd.wait > 0 {",
		"\tif rd.wait > 0 && !mutant.Is(mutant.ReadWithoutWait) {",
	},
	{
		"internal/core/replica/reads_leader.go",
		"	ready := s.needRevision",
		"	lastRead[s] = at\n	ready := s.needRevision",
	},
	{
		"internal/core/replica/reads_leader.go",
		`	switch {
	case !s.covers(rd.spans):
`,
		`	if mutant.Is(mutant.ReadStaleLast) && rd.at == 0 {
		rd.at = lastRead[s]
	}
	switch {
	case !s.covers(rd.spans):
`,
	},
	{
		"internal/core/replica/reads_leader.go",
		"// startOnLeader starts",
		`// lastRead is what a bug reads at.
var lastRead = map[*reads]kv.Revision{}

// startOnLeader starts`,
	},
	{
		"internal/core/replica/outbox.go",
		"\t\trec.Hard = o.role.savedHard.proto()",
		`		rec.Hard = o.role.savedHard.proto()
		if mutant.Is(mutant.ForgetVote) {
			rec.Hard.Vote = new(uint64(0))
		}`,
	},
	{
		"internal/core/replica/outbox.go",
		`	}
	o.saves = append(o.saves, done)`,
		`	}
	if mutant.Is(mutant.AckBeforeSync) {
		for i, m := range done.responses {
			if m.GetTo() != uint64(o.id) {
				o.respond(now, done.responses[i:i+1], out)
			}
		}
	}
	o.saves = append(o.saves, done)`,
	},
	{
		"internal/core/replica/txn_recovery.go",
		"\t\tresp.Outcome.Part = r.storedPart(o, s.Shard)",
		`		resp.Outcome.Part = r.storedPart(o, s.Shard)
	case h == nil && mutant.Is(mutant.NoTombstone):
		resp.Outcome.State = wire.OutcomeAborted`,
	},
	{
		"internal/core/replica/replica.go",
		"\tapplied := st.applied.Index",
		`	applied := st.applied.Index
	if mutant.Is(mutant.ApplyTwice) {
		first, _ := cfg.Log.FirstIndex()
		applied = max(first-1, applied-min(applied, 3))
	}`,
	},
	{
		"internal/core/replica/replica.go",
		"\tif cfg.Restarted && (st.desc.Voters() > 1",
		"\tif cfg.Restarted && !mutant.Is(mutant.ForgetVote) && (st.desc.Voters() > 1",
	},
	{
		"internal/core/replica/revisions.go",
		"\treturn mvcc.UpTo{Revision: at, Seq: upTo}",
		`	if mutant.Is(mutant.ReadBeforeReserved) {
		upTo = 0
	}
	return mvcc.UpTo{Revision: at, Seq: upTo}`,
	},
	{
		"internal/core/replica/revisions.go",
		"\tcount, _ := v.Needs()",
		`	count, _ := v.Needs()
	if mutant.Is(mutant.CacheRevisions) && count > 0 {
		count += 2
	}`,
	},
	{
		"internal/core/replica/revisions.go",
		"\tif commit == o.state.applied.Index {",
		"\tif commit == o.state.applied.Index || mutant.Is(mutant.TellApplied) {",
	},
	{
		"internal/core/replica/revisions.go",
		"\t\tif it.seq > covered {",
		"\t\tif it.seq > covered && !mutant.Is(mutant.CacheRevisions) {",
	},
	{
		"internal/core/replica/revisions.go",
		`		t, last := v.Reserve(now), o.lastProposed()
		v.assignReserved(now, t, last+1, o.last(), out)
`,
		`		t, last := v.Reserve(now), o.lastProposed()
		told := o.last()
		if mutant.Is(mutant.TellInFlight) {
			told = last
		}
		v.assignReserved(now, t, last+1, told, out)
`,
	},
	{
		"internal/core/replica/idling_sleep.go",
		`	i.promise(heardAt, timing.LeaseMax)
`,
		`	if !mutant.Is(mutant.SleepForgetsPromise) {
		i.promise(heardAt, timing.LeaseMax)
	}
`,
	},
	{
		"internal/core/replica/snapshot.go",
		"\tmeta := s.snapshotMeta()",
		`	meta := s.snapshotMeta()
	if mutant.Is(mutant.SnapshotLate) {
		meta.Metadata.Index = new(meta.GetMetadata().GetIndex() - 1)
	}`,
	},
	{
		"internal/core/replica/snapshot.go",
		`	}
	if first, err := s.cfg.Log.FirstIndex(); err == nil && upTo >= first {`,
		`	}
	if mutant.Is(mutant.TruncateTooFar) {
		upTo = s.state.applied.Index
	}
	if first, err := s.cfg.Log.FirstIndex(); err == nil && upTo >= first {`,
	},
	{
		"internal/core/replica/group.go",
		"func (g *group) canServe() bool {",
		`func (g *group) canServe() bool {
	if mutant.Is(mutant.ServeBeforeTerm) {
		return g.role.leader
	}`,
	},
	{
		"internal/core/replica/txn_queue.go",
		`	return mvcc.Evaluate(view, it.req, mvcc.Provisional(it.seq))
`,
		`	if mutant.Is(mutant.CompareOvertaken) {
		view.Assigned = view.Current
	}
	return mvcc.Evaluate(view, it.req, mvcc.Provisional(it.seq))
`,
	},
	{
		"internal/core/replica/txn_queue.go",
		"\tif len(q.evaluated) > 0 {",
		"\tif !mutant.Is(mutant.KeepOverlay) && len(q.evaluated) > 0 {",
	},
	{
		"internal/core/replica/sweep.go",
		`		limit = min(limit, rd.at)
	}
	return limit
`,
		`		limit = min(limit, rd.at)
	}
	switch {
	case mutant.Is(mutant.SweepReadable) && c.state.compacted > 0:
		limit = c.closed.upTo
	case mutant.Is(mutant.SweepUnclosed):
		limit = c.state.compacted
	}
	return limit
`,
	},
	{
		"internal/core/watch/reader.go",
		`		mark = min(mark, c.upTo)
`,
		`		if mutant.Is(mutant.DeliverHalf) {
			mark = max(mark, c.upTo)
		} else {
			mark = min(mark, c.upTo)
		}
`,
	},
	{
		"internal/core/watch/pause.go",
		`	pos := max(w.pos, after)
`,
		`	if mutant.Is(mutant.ResumeLate) {
		after++
	}
	pos := max(w.pos, after)
`,
	},
	{
		"internal/core/worker/reads.go",
		"\tcs.takeRevision(c)\n}",
		`	if mutant.Is(mutant.ReadStaleLast) && cs.revisions.allocated > 0 {
		c.at = cs.revisions.allocated
		cs.read(now, c)
		return
	}
	cs.takeRevision(c)
}`,
	},
	{
		"internal/core/worker/bundles_sent.go",
		"b.isLate(now, &cfg.Timing) {",
		"b.isLate(now, &cfg.Timing) && !mutant.Is(mutant.SleepWithoutAnswers) {",
	},
	{
		"internal/core/worker/reads.go",
		"err != nil && !c.req.Range.Hold",
		"err != nil && !c.req.Range.Hold && !mutant.Is(mutant.FollowerReadsCompacted)",
	},
	{
		"internal/core/worker/coordinator.go",
		`			t.prepare(now, base-1)
		})
	default:
`,
		`			t.prepare(now, base-1)
		})
	case mutant.Is(mutant.NumberBeforePrepare):
		t.askRevision(1, func(now wire.Instant, base kv.Revision) {
			t.rev = base
			t.prepare(now, 0)
		})
	default:
`,
	},
	{
		"internal/core/worker/coordinator.go",
		`			t.commit(now, base-1)
		})
	case t.calls.shards().Oracle()`,
		`			t.commit(now, base-1)
		})
	case t.rev != 0: // only with a planted bug
		t.commit(now, t.rev)
	case t.calls.shards().Oracle()`,
	},
	{
		"internal/core/worker/shard_calls.go",
		`		Once: writes(req), Timeout: readTimeout,
		Queued: req.Prepare != nil && req.Prepare.Wait,
`,
		`		Once: writes(req) && !mutant.Is(mutant.RetryUncertain), Timeout: readTimeout,
		Queued: req.Prepare != nil && req.Prepare.Wait,
`,
	},
}
