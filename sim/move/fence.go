package move

import (
	"cmp"
	"time"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// fenceDisasters begin with a follower that is current.
var fenceDisasters = []procedure{
	{"death amid a promotion", (*world).dieAmidPromotion},
	{"disarmed fence", (*world).disarmAfterPromotion},
	{"repaired primary", (*world).repairPrimary},
	{"recovered primary", (*world).recoverPrimary},
}

// RunFence simulates one of the fenceDisasters. Each process has a clock of its own.
func RunFence(seed uint64) Result {
	return simulate(seed, func(w *world) {
		w.calm, w.clocksDiffer = true, true
		w.primary = w.found("a", 1, nil)
		w.primary.putAll([]byte("shared"))
		c := w.found("b", 1, w.primary)
		c.readAll()
		p := fenceDisasters[seed%uint64(len(fenceDisasters))]
		w.reach(p.name)
		p.run(w, c)
	})
}

// ownClock is the world as a process with a wrong clock sees it.
type ownClock struct {
	*world
	offset time.Duration
}

func (c ownClock) Now() time.Time { return c.world.Now().Add(c.offset) }

func (w *world) newClock() ownClock {
	if !w.clocksDiffer {
		return ownClock{world: w}
	}
	return ownClock{w, pick(w.rng, []time.Duration{-time.Hour, 0, time.Hour})}
}

// dieAmidPromotion stops a follower that has fenced its source. The operator goes on with that.
func (w *world) dieAmidPromotion(c *cluster) {
	old := c.source
	w.spawn(nil, func() {
		for old.mode.Epoch == 0 { // a node may not know its leader yet
			_, _ = c.ask(follow.Request{})
			w.sleep(time.Second)
		}
	})
	w.await(forever, func() bool { return old.mode.Epoch > 0 })
	c.halt()
	w.awaitFenced(old)
	w.sleep(time.Second)
	old.disarm()
	c.resume()
	old.requireUnfenced()
	c.awaitStatus("the call-off", func(st *kv.FollowStatus) bool {
		return st.State == kv.Following && st.CalledOff != "" && st.SourceFence == ""
	})
}

func (w *world) disarmAfterPromotion(c *cluster) {
	old, force := c.source, w.oneIn(2)
	if w.calm = false; force {
		c.cuts++
		c.insist(follow.Request{Force: true})
		c.cuts--
	}
	c.insist(follow.Request{})
	w.withoutFaults(func() {
		c.awaitSource(kv.SourceFenced)
		c.halt()
		w.sleep(2 * requestTimeout) // for late requests
		old.disarm()
		c.resume()
		old.requireUnfenced()
		c.awaitSource(kv.SourceWritable)
	})
	c.insist(follow.Request{Fence: true})
	w.awaitFenced(old)
}

// repairPrimary brings a lost primary back at an address that its successor does not reach.
func (w *world) repairPrimary(c *cluster) {
	old := c.source
	c.cuts++
	old.putAll([]byte("lost"))
	old.halt()
	w.calm = false
	raised := c.insist(follow.Request{Force: true}).Loss.RaisedTo
	old.source = c
	old.cuts++
	old.resume()
	w.spawn(nil, func() {
		w.sleep(w.upTo(5 * time.Second))
		old.cuts--
	})
	w.setSource(old)
	old.requireWriteFrom(raised)
	if value := old.readAll()[0].Value; string(value) != "shared" || old.saves == 0 {
		w.failf("it has %q, and has saved its keys %d times", value, old.saves)
	}
	c.cuts--
	c.awaitSource(kv.SourceFollows)
}

// recoverPrimary loses a primary whose --follow has stayed. It returns with another ID, and shares
// no version with its successor.
func (w *world) recoverPrimary(c *cluster) {
	w.repairPrimary(c)
	next := c.source
	next.readAll()
	c.halt()
	raised := next.insist(follow.Request{Force: true}).Loss.RaisedTo
	next.putAll([]byte("changed"))
	next.requireWriteFrom(raised)
	c.id++
	c.resume()
	w.setSource(c)
	c.awaitStatus("a standby", func(st *kv.FollowStatus) bool { return st.State == kv.Following })
	c.requireWriteFrom(raised)
}

// requireWriteFrom fails if a write gets a revision from before a forced promotion.
func (c *cluster) requireWriteFrom(raised kv.Revision) {
	c.eventually("a write", func(p *process) error {
		resp, err := kv.Put(c.w.ctx, p.store, kv.PutRequest{Key: []byte("new")})
		if err == nil && resp.Revision < raised {
			c.w.failf("%v takes a write of its own", p)
		}
		return err
	})
}

func (c *cluster) halt() {
	c.halted = true
	for _, n := range c.Nodes {
		n.Crash()
	}
}

func (c *cluster) resume() {
	c.halted = false
	c.startAll()
}

// disarm is etcdctl alarm disarm.
func (c *cluster) disarm() {
	c.eventually("the end of the fence", func(p *process) error {
		alarms, err := p.front().Alarms(c.w.ctx)
		for _, a := range alarms {
			failed := errOf(p.front().ClearAlarm(c.w.ctx, a))
			err = cmp.Or(err, failed)
		}
		return err
	})
}

func (c *cluster) requireUnfenced() {
	c.putAll([]byte("in production"))
	if c.w.await(6*time.Second, func() bool { return !c.mode.Mode.TakesWrites() }) {
		c.w.failf("%s is fenced unasked", c.name)
	}
}

func (c *cluster) awaitStatus(what string, holds func(*kv.FollowStatus) bool) {
	c.eventually(what, func(p *process) error {
		st := p.store.Report().Status
		return errorUnless(st != nil && holds(st), "%v has %+v", p, st)
	})
}

func (c *cluster) awaitSource(want kv.SourceFence) {
	c.awaitStatus("a source that is "+string(want), func(st *kv.FollowStatus) bool {
		return st.SourceFence == want
	})
}
