package move

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/history"
	"github.com/miruvor/miruvor/internal/testing/history/drive"
)

// procedure is something that the operator does to a follower, or to its source.
type procedure struct {
	name string
	run  func(w *world, follower *cluster)
}

var (
	// setbacks leave the follower following, unless a cancel comes too late.
	setbacks = []procedure{
		{"compaction past the follower", (*world).compactPast},
		{"cancel", (*world).cancel},
		{"new credentials", (*world).setSource},
		{"restore", (*world).restore},
	}
	promotions = []procedure{
		{"promotion", (*world).promote},
		{"two followers", (*world).promoteTwo},
		{"force", (*world).force},
	}
)

// operate is the plan of a run.
func (w *world) operate() {
	w.calm = w.oneIn(8)
	w.primary = w.found("a", pick(w.rng, []int{1, 1, 3}), nil)
	if w.primary.hasOneShard() && !w.primary.tenant.IsTenant() && w.oneIn(3) {
		w.reach("etcd")
		w.primary.etcd = &etcd{cluster: w.primary}
	}
	w.beginLoad(nil)
	w.load.beginWitness(0)
	w.load.mark(w.primary)
	w.spawn(nil, w.strikeNowAndThen)
	w.sleep(w.upTo(time.Second))
	follower := w.found("b", 1, w.primary)
	for range w.rng.IntN(3) {
		w.perform(pick(w.rng, setbacks), follower)
	}
	w.perform(pick(w.rng, promotions), follower)
	old := follower.source
	w.awaitFenced(old)
	if old.etcd == nil && old.hasOneShard() && len(w.clusters) == 2 && !w.oneIn(3) {
		w.switchBack(old)
	}
	if w.oneIn(3) && !w.primary.tenant.IsTenant() {
		w.split()
	}
	w.sleep(w.upTo(2 * time.Second))
	w.finish()
}

func (w *world) perform(p procedure, follower *cluster) {
	if follower != w.primary {
		w.awaitCurrent(follower, w.load.mark(w.primary))
		w.sleep(w.upTo(time.Second))
		w.reach(p.name)
		p.run(w, follower)
	}
}

// awaitCurrent waits until a follower has a mark, or a later one.
func (w *world) awaitCurrent(c *cluster, mark *history.Call) {
	c.eventually("the source's last write", func(p *process) error {
		resp, err := p.store.Range(w.ctx, kv.RangeRequest{Range: kv.PointRange([]byte(markKey))})
		has := len(resp.KVs) == 1 && resp.KVs[0].ModRevision >= kv.Revision(mark.Revision)
		return cmp.Or(err, errorUnless(has, "it has %v", resp.KVs))
	})
}

// awaitFenced waits until a cluster that was left refuses writes, and reads unless it is an etcd.
func (w *world) awaitFenced(c *cluster) {
	nothing := kv.PointRange([]byte("nothing"))
	c.eventually("the fence", func(p *process) error {
		_, err := kv.Delete(w.ctx, p.front(), kv.DeleteRequest{Range: nothing})
		if errors.Is(err, kv.ErrFenced) && c.etcd == nil {
			_, err = p.front().Range(w.ctx, kv.RangeRequest{Range: nothing})
		}
		return errorUnless(errors.Is(err, kv.ErrFenced), "%v answers: %v", p, err)
	})
}

// ask is miruvor promote.
func (c *cluster) ask(req follow.Request) (result follow.Result, _ error) {
	err := c.try(func(p *process) (err error) {
		result, err = p.store.Promote(c.w.ctx, req)
		c.w.sayf("%v answers %+v: %s at %v, %v", p, req, result.State, result.Revision, err)
		return err
	})
	return result, err
}

// insist repeats a request until the cluster is promoted.
func (c *cluster) insist(req follow.Request) (result follow.Result) {
	c.w.eventually("the promotion of "+c.name, func() (err error) {
		result, err = c.ask(req)
		return err
	})
	return result
}

func (w *world) promote(c *cluster) {
	if w.calm {
		w.load.undisturbed = c
	}
	c.insist(follow.Request{})
	w.load.undisturbed = nil
}

func (w *world) promoteTwo(c *cluster) {
	other := w.found("c", 1, c.source)
	w.awaitCurrent(other, w.load.mark(w.primary))
	w.eventually("one of two promotions", func() error {
		var errs []error
		ask := func(c *cluster) {
			w.sleep(w.upTo(200 * time.Millisecond))
			_, err := c.ask(follow.Request{})
			errs = append(errs, err)
		}
		w.Parallel(func() { ask(c) }, func() { ask(other) })
		return errorUnless(w.primary != c.source, "%v", errs)
	})
	if w.primary == other {
		other = c
	}
	if other.mode.Mode == wire.ModePrimary {
		w.failf("both followers are promoted")
	}
	w.awaitFenced(other)
}

func (w *world) cancel(c *cluster) {
	epoch := c.mode.Epoch
	asking := w.spawn(nil, func() { _, _ = c.ask(follow.Request{}) })
	w.await(time.Second, func() bool { return c.mode.Epoch > epoch })
	w.sleep(w.upTo(300 * time.Millisecond))
	w.eventually("the end of the promotion", func() error {
		hadEnded := asking.ended
		if _, err := c.ask(follow.Request{Cancel: true}); err != nil && w.primary != c {
			return err
		}
		return errorUnless(hadEnded, "miruvor promote still runs")
	})
}

func (w *world) compactPast(c *cluster) {
	c.cuts++
	compacting := w.spawn(nil, func() {
		w.load.mark(w.primary)
		at := w.load.witnessed().Revision
		w.load.issueAt(w.primary.anyProcess(), compaction(at))
	})
	w.await(faultsFor, compacting.hasEnded) // only the follower lifts a fence that came late
	c.cuts--
	w.await(forever, compacting.hasEnded)
}

// restore replaces the source by a cluster that has only its first revisions.
func (w *world) restore(c *cluster) {
	old, saves, mark := w.primary, c.saves, w.load.mark(w.primary)
	w.awaitCurrent(c, mark)
	w.load.judge()
	past := w.load.past(kv.Revision(mark.Revision - 1))
	past = past[:min(len(past), 1+w.rng.IntN(20))]
	w.withoutFaults(func() {
		old.Close()
		w.clusters = []*cluster{c}
		w.primary = w.found(old.name+"'", 1, nil)
		w.primary.rewrite(past)
	})
	if w.oneIn(2) {
		w.primary.id = old.id
	}
	if old.etcd != nil {
		w.primary.etcd = &etcd{cluster: w.primary}
	}
	c.source, c.hidden = w.primary, true
	w.beginLoad(past)
	w.load.beginWitness(kv.Revision(w.load.witness.At()))
	hasIdentity := old.etcd == nil && !old.tenant.IsTenant() && !w.primary.tenant.IsTenant()
	if wasAsked := w.awaitStartOver(c); hasIdentity && !wasAsked {
		w.failf("%s has given up its keys for another history, and nobody has asked it to", c.name)
	}
	if c.saves == saves {
		w.failf("%s has replaced its keys, and not saved them", c.name)
	}
}

// awaitStartOver lets clients return to a follower once no node has the keys of another history. It
// gives the command for that if a status advises it, and reports whether it has.
func (w *world) awaitStartOver(c *cluster) (wasAsked bool) {
	key := fmt.Sprint("restart/", w.now)
	w.eventually("the new history in "+c.name, func() error {
		w.load.issueAt(w.primary.anyProcess(), drive.Mark(key, fmt.Sprint(w.Random())))
		if c.reportsProblem("--start-over") {
			wasAsked = true
			_, _ = c.ask(follow.Request{StartOver: true})
		}
		for _, p := range c.processes {
			var resp kv.RangeResponse
			req := kv.RangeRequest{Range: kv.PointRange([]byte(key)), Serializable: true}
			w.runOn(p, func() {
				if resp, _ = p.store.Range(w.ctx, req); len(resp.KVs) > 0 {
					p.node.Flush()
				}
			})
			if len(resp.KVs) == 0 {
				return fmt.Errorf("%v lacks it", p)
			}
		}
		return nil
	})
	c.hidden = false
	return wasAsked
}

// rewrite writes revisions to a new cluster.
func (c *cluster) rewrite(past [][]history.Event) {
	for _, events := range past {
		c.eventually("the restore", func(p *process) error {
			err := p.do(worker.Request{BumpTo: kv.Revision(events[0].Mod - 1)}).Err
			for _, e := range events {
				if e.Lease != 0 { // it may exist
					_, _ = p.lease(wire.Lease{Op: wire.LeaseGrant, ID: kv.LeaseID(e.Lease), TTL: 5})
				}
			}
			if err == nil {
				drive.Store{Store: p}.Send(c.w.ctx, callFor(events))
			}
			return err
		})
	}
}

// force promotes a follower that is cut off, and then lets it reach its source again.
func (w *world) force(c *cluster) {
	old := c.source
	w.withoutFaults(func() { w.awaitCurrent(c, w.load.mark(old)) }) // a copy can't be promoted
	watch := c.anyProcess().watchFrom(kv.Revision(w.load.Seen()), func() bool { return false })
	defer watch.Close()
	c.cuts++
	w.sleep(w.upTo(time.Second))
	w.load.judge()
	old.hidden = true
	last := c.insist(follow.Request{Force: true}).Revision
	w.beginLoad(w.load.past(last))
	w.load.mayHaveCompacted(last + follow.ForcedBump)
	w.load.beginWitness(last + follow.ForcedBump)
	w.load.witnessed()
	if slices.ContainsFunc(watch.queue, func(r kv.WatchResponse) bool {
		return r.Compacted == 0 && r.Revision >= last+follow.ForcedBump
	}) {
		w.failf("a watch on %v goes on across a forced promotion", watch.p)
	}
	c.cuts--
}

// switchBack restarts a fenced cluster with --follow, and promotes it.
func (w *world) switchBack(c *cluster) {
	c.source = w.primary
	for _, n := range c.Nodes {
		n.Kill()
		c.startAll()
		w.sleep(w.upTo(500 * time.Millisecond))
	}
	w.setSource(c)
	if c.hidden && w.awaitStartOver(c) {
		w.failf("the old primary %s needs a command to become the standby", c.name)
	}
	w.perform(procedure{"switch back", (*world).promote}, c)
	w.setSource(c.source)
	w.awaitCurrent(c.source, w.load.mark(c)) // a cluster still has its own --follow
}

func (w *world) split() {
	w.reach("split")
	w.primary.eventually("a split", func(p *process) error {
		w.await(forever, p.node.Serves)
		if len(p.node.Map().Shards) > 1 {
			return nil
		}
		next, err := p.node.Map().PlanSplit([]byte(drive.Splits(2)[0]))
		if err == nil {
			err = p.do(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}}).Err
		}
		return cmp.Or(err, errors.New("it is only planned"))
	})
}

// finish lets all leases end, and makes the last checks.
func (w *world) finish() {
	w.calm, w.load.stopping = true, true
	w.primary.eventually("the end of all leases", func(p *process) error {
		resp, err := p.store.Range(w.ctx, kv.RangeRequest{})
		for _, pair := range resp.KVs {
			if pair.Lease == 0 {
				continue
			}
			// The follower gives a long time to a lease that had ended before it asked.
			lease, err := p.LeaseTimeToLive(w.ctx, pair.Lease, false)
			if lease.TTL < 10 {
				return fmt.Errorf("%s has lease %d: %w", pair.Key, pair.Lease,
					cmp.Or(err, kv.ErrLeaseExists))
			}
		}
		return err
	})
	w.load.judge()
	w.primary.insist(follow.Request{SourceGone: true})
	w.primary.awaitIdle()
	w.primary.Heal()
	w.primary.CompareReplicas()
}
