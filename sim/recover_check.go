package sim

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// past is what the clients before the last recovery have done, and what must be left of it.
type past struct {
	// put has the keys and values of all puts that may have happened.
	put map[[2]string]bool
	// served are the keys that were served to the end, applied the versions on each survivor.
	served  []kv.Range
	applied map[kv.NodeID][]version
	// kept are the versions that the recovery must not lose.
	kept []version
	// told is the revision that new ones must be above.
	told kv.Revision
	// floor is the highest revision at which a shard may have been compacted.
	floor kv.Revision
	// leased are the new puts with leases that were alive up to the revision leasedUpTo.
	leased     map[leasedPut]bool
	leasedUpTo kv.Revision
}

// add adds the operations before a recovery.
func (p *past) add(ops []*Op) {
	if p.put == nil {
		p.put = map[[2]string]bool{}
	}
	p.kept = nil
	for _, op := range ops {
		if op.Compact != nil {
			p.floor = max(p.floor, op.Compact.Revision)
		}
		if op.Txn != nil && op.Outcome() != Refused {
			eachOp(op.Txn, func(o kv.Op) {
				if o.Put != nil {
					p.put[[2]string{string(o.Put.Key), string(o.Put.Value)}] = true
				}
			})
		}
	}
}

// eachOp visits the operations in all branches of a transaction.
func eachOp(txn *kv.TxnRequest, visit func(kv.Op)) {
	for _, o := range slices.Concat(txn.Success, txn.Failure) {
		if visit(o); o.Txn != nil {
			eachOp(o.Txn, visit)
		}
	}
}

// expect notes what a plan has to keep: all that a survivor has applied, and each acknowledged put
// of keys that were served to the end, or that the plan calls complete.
func (p *past) expect(plan *recovery.Plan, h *History) {
	for id := range plan.Reports {
		p.kept = append(p.kept, p.applied[id]...)
	}
	for _, s := range plan.All()[1:] {
		if s.State == recovery.Complete && s.Shard.Tenant() == h.Tenant {
			p.served = append(p.served, s.Range())
		}
	}
	for _, op := range h.Ops {
		if op.Txn == nil || op.Outcome() != Done {
			continue
		}
		p.told = max(p.told, op.Revision())
		only := op.Txn.Success
		if len(op.Txn.Compares) > 0 || len(only) != 1 || only[0].Put == nil {
			continue
		}
		if put := only[0].Put; !put.IgnoreValue && anyContains(p.served, put.Key) {
			p.kept = append(p.kept, version{
				op.Revision(), Write{Key: string(put.Key), Value: string(put.Value)},
			})
		}
	}
	slices.SortFunc(p.kept, compareVersions)
}

func anyContains(ranges []kv.Range, key []byte) bool {
	return slices.ContainsFunc(ranges, func(r kv.Range) bool { return r.Contains(key) })
}

func compareVersions(a, b version) int {
	return cmp.Or(cmp.Compare(a.rev, b.rev), cmp.Compare(a.Sub, b.Sub), cmp.Compare(a.Key, b.Key))
}

// appliedVersions returns the versions of all running replicas that have synced their logs.
func (c *tenant) appliedVersions() map[kv.NodeID][]version {
	applied := map[kv.NodeID][]version{}
	for _, id := range c.order {
		n := c.nodes[id]
		if !n.serves() || n.disk.busy {
			continue
		}
		for _, s := range c.dataShards() {
			if rep := n.threadOf(s.ID).worker.Replica(s.ID); rep != nil {
				keys := rep.Descriptor().Range()
				applied[id] = append(applied[id], c.versionsIn(c.engineOn(n), keys)...)
			}
		}
	}
	return applied
}

// versionsIn returns the versions of some keys, without their numbers in the transactions.
func (c *tenant) versionsIn(e engine.Reader, keys kv.Range) (list []version) {
	if keys.Empty() {
		return nil
	}
	span := keyspace.VersionSpan(keys)
	it, err := e.NewIter(span.Start, span.End)
	c.must(err)
	for ok := it.First(); ok; ok = it.Next() {
		key, rev, err := keyspace.ParseVersionKey(it.Key())
		c.must(err)
		v, err := keyspace.ParseVersion(it.Value())
		c.must(err)
		list = append(list, version{rev, Write{
			Key: string(key), Value: string(v.Value), Tombstone: v.Tombstone,
			Create: v.Create, Version: v.Count, Lease: v.Lease,
		}})
	}
	c.must(errors.Join(it.Error(), it.Close()))
	return list
}

// checkDisks runs the checks of `miruvor check` on the stopped nodes.
func (r *recoveryRun) checkDisks() {
	for _, id := range r.order {
		if n := r.nodes[id]; !n.isBlank() {
			n.check()
		}
	}
}

func (n *node) check() {
	if problems, err := n.stopped().Check(); err != nil || len(problems) > 0 {
		n.c.failf("miruvor check fails on %v: %v %v", n.id, problems, err)
	}
}

// leasesEndMax is more than the time to live of all leases but the long ones.
const leasesEndMax = 20 * time.Second

// check checks a cluster that is whole again.
func (r *recoveryRun) check() error {
	final := r.finalChecks
	r.runUntil("the end of all locks", 20*time.Second, r.finalChecks.unlocked)
	if err := checkEach(r.liveTenants(), (*tenant).useRecovered); err != nil {
		return err
	}
	if err := checkEach(r.tenants, (*tenant).checkEnded); err != nil {
		return err
	}
	r.runUntil("the end of requests to unknown shards", 10*time.Second, func() bool {
		return r.now > r.network.strayed+Time(2*time.Second)
	})
	final.runWhileGrowing("equal replicas", func() bool {
		return r.settled() && r.mapChanges.unsplit() && r.sweepsAreOver()
	})
	if err := errors.Join(r.checkRanges(), final.checkRemoved(), final.checkMerged()); err != nil {
		return err
	}
	for _, s := range r.allShards() {
		if err := final.sameReplicas(s); err != nil {
			return err
		}
	}
	err := checkEach(r.liveTenants(), (*tenant).checkRecovered)
	r.stopAll()
	r.checkDisks()
	return err
}

// useRecovered tries all kinds of requests, and ends all leases.
func (c *tenant) useRecovered() error {
	for _, try := range []func() error{c.readEverywhere, c.lastQuestions, c.endLongLeases} {
		if err := try(); err != nil {
			return err
		}
	}
	c.runUntil("the end of all leases", leasesEndMax, func() bool { return !c.hasLeases() })
	c.runUntil("the keys of leases to be deleted", time.Second, func() bool {
		return !slices.ContainsFunc(c.dataShards(), c.hasLeasedKeys)
	})
	return nil
}

// checkRecovered checks the history against the versions that are left.
func (c *tenant) checkRecovered() error {
	var versions []version
	for _, s := range c.ownShards() {
		if s.ID != kv.SystemShard {
			versions = append(versions, c.numberedVersions(s)...)
		}
		if len(c.shards.System.Merged) > 0 { // merges hand on the floor of a shard begun anew
			c.past.floor = max(c.past.floor, c.leader(s.ID).Compacted())
		}
	}
	slices.SortFunc(versions, compareVersions)
	return c.past.check(&c.history, versions)
}

// readEverywhere reads all keys from the replicas of each node.
func (c *tenant) readEverywhere() error {
	q := &questions{c: c}
	for range c.order {
		op := &Op{Range: &kv.RangeRequest{Serializable: true}}
		if q.ask(op); op.Err != nil {
			return fmt.Errorf("all is well, but %v", op)
		}
	}
	return nil
}

func (c *tenant) hasLeases() bool {
	sys, found := c.leader(c.id), false
	if sys != nil {
		c.must(sys.LeaseRecords().Visit(func(kv.LeaseID, *keyspace.LeaseRecord) { found = true }))
	}
	return found || sys == nil
}

func (c *tenant) hasLeasedKeys(s placement.Shard) bool {
	span := keyspace.LeaseIndexSpans(s.ID)
	it, err := c.nodes[s.Nodes[0]].engine.NewIter(span.Start, span.End)
	c.must(err)
	found := it.First()
	c.must(errors.Join(it.Error(), it.Close()))
	return found
}

// sweepsAreOver reports whether all replicas have swept up to their own floors.
func (r *recoveryRun) sweepsAreOver() bool {
	return !slices.ContainsFunc(r.allShards(), func(s placement.Shard) bool {
		for _, rep := range r.replicas(s.ID) {
			if rep.Load().Swept != rep.Compacted() {
				return true
			}
		}
		return false
	})
}

// checkRanges checks that the shards have the ranges in the map, which has each key in one.
func (r *recoveryRun) checkRanges() error {
	for _, s := range r.shards.Shards {
		d := r.leader(s.ID).Descriptor()
		if !bytes.Equal(d.Start, s.Range.Start) || !bytes.Equal(d.End, s.Range.End) {
			return fmt.Errorf("%v has %v, but %v by the map", s.ID, d.Range(), s.Range)
		}
	}
	return r.shards.Validate()
}

// numberedVersions returns a shard's versions, with their numbers as far as its history has them.
func (c *tenant) numberedVersions(s placement.Shard) []version {
	e := c.engineOn(c.nodes[s.Nodes[0]])
	versions := c.versionsIn(e, s.Range)
	for event, err := range mvcc.History(e, s.ID, c.leader(s.ID).Compacted()+1, 0) {
		c.must(err)
		for i, v := range versions {
			if v.rev == event.Revision && v.Key == string(event.KV.Key) {
				versions[i].Sub = event.Sub
			}
		}
	}
	return versions
}

// check checks the history since the last recovery against the versions that are left, in the
// order of their revisions. It is strictly serializable, and begins with a state of old writes.
func (p *past) check(h *History, versions []version) error {
	c := &checker{history: h, claims: map[kv.Revision]*Op{}, commits: map[kv.Revision]*Commit{}}
	for _, v := range versions {
		if n := len(h.Commits); n == 0 || h.Commits[n-1].Revision != v.rev {
			h.Commits = append(h.Commits, Commit{Revision: v.rev})
		}
		last := &h.Commits[len(h.Commits)-1]
		last.Writes = append(last.Writes, v.Write)
	}
	for i := range h.Commits {
		c.commits[h.Commits[i].Revision] = &h.Commits[i]
	}
	c.model = newModel(h.Commits)
	if err := p.checkKept(c.model); err != nil {
		return err
	}
	c.findFloors()
	first := kv.RevisionMax // of the new answers
	for _, op := range h.Ops {
		if op.Outcome() != Done || op.Txn == nil && op.Range == nil {
			continue
		}
		if err := c.checkOp(op); err != nil && !p.mayBeSwept(op) {
			return fmt.Errorf("%w\n%v", err, op)
		} else if err != nil && op.Txn != nil {
			c.claims[op.Revision()] = op
		}
		if op.Txn != nil || !op.Range.Serializable {
			first = min(first, op.Revision())
		}
	}
	if first < p.told {
		return fmt.Errorf("revisions go back from %v to %v", p.told, first)
	}
	return p.explainRest(c, first)
}

// mayBeSwept reports whether an operation reads versions that an old compaction may have deleted
// since.
func (p *past) mayBeSwept(op *Op) bool {
	swept := op.Revision() <= p.floor // a single shard may go on below the floor, until it is told
	if r := op.Range; r != nil {
		return swept || r.Revision != 0 && r.Revision < p.floor
	}
	eachOp(op.Txn, func(o kv.Op) {
		swept = swept || o.Range != nil && o.Range.Revision != 0 && o.Range.Revision < p.floor
	})
	return swept
}

// checkKept checks that the versions are there that had to survive, unless they may be swept.
func (p *past) checkKept(m *model) error {
	for _, want := range p.kept {
		list := m.versions[want.Key]
		found := slices.ContainsFunc(list, func(v version) bool {
			return v.rev == want.rev && v.Value == want.Value && v.Tombstone == want.Tombstone
		})
		older := slices.ContainsFunc(list, func(v version) bool { return v.rev < want.rev })
		if !found && (want.rev > p.floor || older) {
			return fmt.Errorf("lost write: %s", describeWrites(want.rev, []Write{want.Write}))
		}
	}
	return nil
}

// explainRest checks the commits that no answered operation made. Each is of an operation with an
// unknown outcome, or ends a lease, or has old writes and is not above the first new answer.
func (p *past) explainRest(c *checker, first kv.Revision) error {
	m := matching{checker: c, taken: map[*Op]kv.Revision{}}
	for i := range c.history.Commits {
		commit := &c.history.Commits[i]
		endsLease, old := true, commit.Revision <= first
		for _, w := range commit.Writes {
			before, _ := c.model.get(w.Key, commit.Revision-1)
			endsLease = endsLease && w.Tombstone && p.mayEnd(before, commit.Revision)
			old = old && (w.Tombstone || p.put[[2]string{w.Key, w.Value}])
		}
		if c.claims[commit.Revision] == nil && !endsLease && !old && commit.Revision > p.floor &&
			!m.place(commit, map[*Op]bool{}) {
			return fmt.Errorf("a commit is of no operation, or is an old one above %v: %s", first,
				describeWrites(commit.Revision, commit.Writes))
		}
	}
	return nil
}
