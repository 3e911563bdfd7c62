package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// faultKind is a kind of fault that recurs.
type faultKind struct {
	mean time.Duration
	do   func()
}

// scheduleFaults starts the faults of this run, each kind at its own rate.
func (c *faults) scheduleFaults() {
	f := &c.cfg.Faults
	kinds := []faultKind{
		{f.Crash, c.crashSomebody},
		{f.PowerLoss, c.losePower},
		{f.Wipe, c.wipeSomebody},
		{f.Handover, c.handSomebodyOver},
		{f.Move, c.moveLeaders},
		{f.Pause, c.pauseSomebody},
		{f.Partition, c.partition},
		{f.Stall, c.stallSomebody},
		{f.Forget, c.startForgottenPromise},
		{f.AtStep, c.armStepFault},
		{f.Depose, c.isolateLeader},
		{f.Hold, c.holdSomebody},
		{f.Freeze, c.freezeSomebody},
		{f.Remap, c.mapChanges.remap},
		{f.Place, c.mapChanges.place},
		{f.Split, c.mapChanges.split},
		{f.Join, c.mapChanges.operate},
		{f.Lose, c.loseSomebody},
		{f.Merge, c.mapChanges.merge},
		{f.Absence, c.beginAbsence},
		{c.cfg.Tenants.Change, c.mapChanges.changeTenants},
		{f.Fill, c.fillSomebody},
	}
	c.scheduleUpgrades()
	c.instances = make([]int, len(kinds))
	for i, kind := range kinds {
		if kind.mean > 0 {
			c.afflict(i, kind)
		}
	}
}

// instancesMax bounds the faults of a kind, so that one number can name a fault.
const instancesMax = 1000

// afflict repeats a fault until the cluster is healed. Each instance has its own random
// numbers, so that leaving one out changes no other.
func (c *faults) afflict(kind int, a faultKind) {
	id := kind*instancesMax + c.instances[kind]
	rng := rand.New(rand.NewPCG(c.cfg.Seed+c.cfg.Salt<<32, uint64(id)+1))
	var pause time.Duration
	c.by(rng, func() { pause = c.around(c.cfg.stretch(a.mean)) })
	c.after(pause, func() {
		if c.healed {
			return
		}
		c.instances[kind]++
		if !slices.Contains(c.cfg.Without, id) {
			c.by(rng, a.do)
		}
		c.afflict(kind, a)
	})
}

// recur calls do again and again, until the cluster is healed.
func (c *cluster) recur(mean time.Duration, do func()) {
	c.after(c.around(c.cfg.stretch(mean)), func() {
		if !c.healed {
			do()
			c.recur(mean, do)
		}
	})
}

func (c *cluster) anybody() *node { return c.nodes[c.order[c.rng.IntN(len(c.order))]] }

// unsyncedPercent draws how much unsynced data survives a crash: all of it if only the
// process dies.
func (c *faults) unsyncedPercent() int { return []int{0, 30, 70, 100}[c.pick(4)] }

// crashSomebody crashes a node at one of its next effects, or now.
func (c *faults) crashSomebody() {
	n := c.anybody()
	if n.state == down {
		return
	}
	if n.serves() && c.chance(0.7) {
		n.crashAfter = 1 + c.rng.IntN(30)
		n.onDeath(func() { c.restart(n) })
		return
	}
	n.crash(c.unsyncedPercent())
	c.restart(n)
}

// crashVoter at times restarts a node that has just sent its vote.
func (c *faults) crashVoter(n *node, m *wire.Message) {
	voted := m.Raft != nil && m.Raft.Msg.GetType() == raftpb.MsgVoteResp && !m.Raft.Msg.GetReject()
	if voted && c.leaders > 0 && !c.healed && c.chance(c.cfg.Faults.VoterCrash) {
		c.probe.struck(FaultVoterCrash)
		n.reboot(c.unsyncedPercent())
	}
}

// reboot crashes a node, and starts it again at once.
func (n *node) reboot(percent int) {
	if n.crash(percent); n.state == down {
		n.start()
	}
}

// crashWriter at times crashes a node during a write, or all nodes. For rare writes,
// seldom multiplies the probability.
func (c *faults) crashWriter(n *node, seldom float64) (died bool) {
	if c.driven != nil {
		n.countEffect()
		return n.state == down
	}
	if c.leaders == 0 || c.healed || !c.chance(seldom*c.cfg.Faults.WriteCrash) {
		return false
	}
	c.probe.struck(FaultWriteCrash)
	if c.chance(0.3) {
		c.losePower()
		return n.state == down
	}
	n.crash(c.unsyncedPercent())
	c.restart(n)
	return n.state == down
}

// cutFresh at times cuts the links from a new leader: its entries reach nobody, and it
// may lead again later with them in its log.
func (c *faults) cutFresh(leader kv.NodeID) {
	if c.leaders > 0 && !c.healed && c.chance(c.cfg.Faults.FreshCut) {
		c.probe.struck(FaultFreshCut)
		c.cutFor(c.between(200*time.Millisecond, 1500*time.Millisecond), c.linksFrom(leader))
	}
}

// onDeath calls do once the process has ended.
func (n *node) onDeath(do func()) {
	boot := n.boot
	var look func()
	look = func() {
		switch {
		case n.boot != boot:
			do()
		case !n.c.healed:
			n.c.after(10*time.Millisecond, look)
		}
	}
	look()
}

// restart starts a node that is down, after a while.
func (c *faults) restart(n *node) {
	boot := n.boot
	mean := c.cfg.Faults.Down
	if mean == 0 {
		mean = c.cfg.stretch(300 * time.Millisecond)
	}
	if c.healed { // a graceful stop that had begun before
		mean = time.Millisecond
	}
	c.after(c.around(mean), func() {
		if n.boot == boot && n.state == down {
			n.start()
		}
	})
}

// losePower crashes all nodes at once.
func (c *faults) losePower() {
	c.probe.struck(FaultPowerLoss)
	percent := c.unsyncedPercent()
	for _, id := range c.order {
		n := c.nodes[id]
		n.crash(percent)
		c.restart(n)
	}
}

// whole reports whether all nodes run, and all replicas of all shards are voters and
// have applied that. A replica that has not applied the promotion of another still
// counts with two voters, of which it needs both.
func (c *faults) whole() bool { return c.wholeBut(nil) }

// wholeBut is whole, but leaves out a replica that its shard has removed.
func (c *faults) wholeBut(removed *replica.Replica) bool {
	if c.shards.PlansMerge() {
		return false // replicas may need those of the merged shard, which is in no map any more
	}
	for _, s := range c.allShards() {
		lacksVoter := func(r *replica.Replica) bool {
			d := r.Descriptor()
			return d.Voters() != len(s.Nodes) || slices.ContainsFunc(d.Replicas, c.isMissing)
		}
		leader := c.leader(s.ID)
		if leader == nil || lacksVoter(leader) {
			return false
		}
		if (c.cfg.Faults.Join > 0 || s.ID.IsTenant()) && len(s.Nodes) < c.mapChanges.leastNodes() {
			return false
		}
		// A split may have made a shard that the map lacks yet.
		if s.Split != nil && slices.ContainsFunc(c.replicas(s.Split.Child), lacksVoter) {
			return false
		}
		// A node that was away has the replica of a new shard only once it has caught
		// up with the split.
		replicas := slices.DeleteFunc(c.replicas(s.ID), func(r *replica.Replica) bool {
			return r == removed
		})
		if len(replicas) < len(leader.Descriptor().Replicas) {
			return false
		}
		for _, r := range replicas {
			if r.Descriptor().MemberEpoch != leader.Descriptor().MemberEpoch {
				return false
			}
		}
	}
	return !slices.ContainsFunc(c.order, func(id kv.NodeID) bool {
		return c.nodes[id].isNeededForBirth()
	})
}

// handSomebodyOver stops a node gracefully, and starts it again.
func (c *faults) handSomebodyOver() {
	n := c.anybody()
	if n.serves() && !n.leaving && n.mayEnd() {
		c.probe.struck(FaultHandover)
		n.leaving = true
		n.handOver(c.now + Time(2*time.Second))
		if c.cfg.Faults.Partition > 0 && c.chance(0.7) {
			c.after(c.between(0, 5*time.Millisecond), func() { c.deafen(n) })
		}
	}
}

// moveLeaders makes a node transfer its leaderships to another one, and go on.
func (c *faults) moveLeaders() {
	from, to := c.anybody(), c.anybody().id
	if !from.serves() || from.leaving {
		return
	}
	c.probe.struck(FaultMove)
	from.note("move", uint64(to), 0)
	c.trace.sayf("%v is to hand over to %v", from.id, to)
	for _, t := range from.threads {
		t.post(input{call: func(now wire.Instant) {
			// A worker refuses if it leads nothing, or can't transfer to that node.
			_ = t.worker.Replicas().TransferLeadership(to, now+wire.Instant(time.Second))
		}})
	}
}

// deafen keeps a node from learning whether its leadership transfers succeeded. It cuts
// all links to the node, or all but the link from the oracle, so that the node can go
// on reading.
func (c *faults) deafen(n *node) {
	links := c.linksTo(n.id)
	if sys := c.leader(kv.SystemShard); sys != nil && c.chance(0.5) {
		links = slices.DeleteFunc(links, func(l link) bool { return l.from == sys.Leader() })
	}
	c.cut(links)
}

// handOver transfers leaderships until none is left or time is up, and then stops the
// process.
func (n *node) handOver(end Time) {
	asked, left := 0, false
	for _, t := range n.threads {
		t.post(input{call: func(now wire.Instant) {
			left = t.worker.Handover(now) || left
			if asked++; asked < len(n.threads) {
				return
			}
			if left && n.c.now < end {
				n.whenRunning(10*time.Millisecond, func() { n.handOver(end) })
				return
			}
			n.whenRunning(0, n.shutDown)
		}})
	}
}

// shutDown ends the process gracefully, once it may end.
func (n *node) shutDown() {
	if !n.mayEnd() {
		n.whenRunning(10*time.Millisecond, n.shutDown)
		return
	}
	n.note("stop", 0, 0)
	n.c.trace.sayf("%v stops", n.id)
	for _, t := range n.c.tenants {
		sys := n.c.leader(t.id)
		if sys == nil || sys.Leader() == n.id || len(n.c.mapChanges.downNodes()) > 0 {
			t.history.Outages = append(t.history.Outages, n.c.now)
		}
	}
	if err := n.log.Close(); err != nil {
		n.c.failf("%v: close the log: %v", n.id, err)
	}
	if err := n.engine.Flush(); err != nil {
		n.c.failf("%v: flush: %v", n.id, err)
	}
	n.stop()
	n.c.faults.restart(n)
}

// pauseSomebody stops a process for a while, but not its clock.
func (c *faults) pauseSomebody() {
	n := c.anybody()
	if n.state != down {
		c.pause(n, c.around(600*time.Millisecond))
	}
}

func (c *faults) pause(n *node, d time.Duration) {
	c.probe.struck(FaultPause)
	n.note("pause", uint64(d), 0)
	c.trace.sayf("%v is stopped for %v", n.id, d)
	n.pausedUntil = max(n.pausedUntil, c.now+Time(d)) // a shorter pause does not end a longer one
}

// freezeSomebody stops a process and its clock, as a hypervisor does when it pauses a
// machine. Lease reads rely on running clocks, so a cluster that uses them does not get
// this fault.
func (c *faults) freezeSomebody() {
	if n := c.anybody(); n.state != down {
		c.freeze(n, c.around(1500*time.Millisecond))
	}
}

// freezeCoordinator at times freezes a node that has just asked for a commit, until the outcome
// is forgotten. The answer is lost with the connection.
func (c *faults) freezeCoordinator(n *node, to kv.NodeID, m *wire.Message) {
	if m.Request == nil || m.Request.Decide == nil || c.cfg.Faults.Freeze == 0 ||
		c.cfg.Sizes.Keep == 0 || c.healed || n.pausedUntil > c.now || !c.chance(0.3) {
		return
	}
	d := c.cfg.Sizes.Keep + c.between(0, time.Second)
	c.cutFor(d, c.linksTo(n.id))
	c.freeze(n, d)
	n.after(d, func() {
		if !c.healed {
			n.unreachable(to)
		}
	})
}

func (c *faults) freeze(n *node, d time.Duration) {
	c.probe.struck(FaultFreeze)
	c.pause(n, d)
	n.clock.stop(c.now, c.now+Time(d))
	c.root.history.Freezes = append(c.root.history.Freezes, [2]Time{c.now, c.now + Time(d)})
}

// resume ends a pause early, and wakes the process's threads, hub and timers at once.
func (n *node) resume() {
	if n.pausedUntil <= n.c.now {
		return
	}
	n.pausedUntil = 0
	n.clock.resumesAt = min(n.clock.resumesAt, n.c.now)
	for _, t := range n.threads {
		if t.scheduled {
			t.scheduled = false
			t.wake(0)
		}
	}
	if n.hub != nil && n.hub.scheduled {
		n.hub.scheduled = false
		n.hub.wake(0)
	}
	for _, do := range n.postponed {
		n.whenRunning(0, do)
	}
	n.postponed = nil
}

// hiccup now and then pauses a process between reading its clock and acting on it.
func (c *faults) hiccup(n *node) bool {
	if c.cfg.Faults.Pause == 0 || c.healed || !c.chance(0.0005) {
		return false
	}
	c.probe.paused(n)
	c.pause(n, c.around(400*time.Millisecond))
	return true
}

// stallSomebody makes a disk slow for a while: with some seeds, until its node no longer leads.
func (c *faults) stallSomebody() {
	n := c.anybody()
	if n.state != down {
		c.probe.struck(FaultStall)
		length := c.around(500 * time.Millisecond)
		if c.cfg.Seed%7 == 0 {
			length *= 4
		}
		n.disk.stalledUntil = max(n.disk.stalledUntil, c.now+Time(length))
		n.note("stall", uint64(n.disk.stalledUntil), 0)
		c.trace.sayf("the disk of %v stalls", n.id)
	}
}

// partition cuts links for a while: all of a node, a single one, or only one direction.
func (c *faults) partition() {
	a, b := c.anybody().id, c.anybody().id
	var links []link
	switch c.rng.IntN(4) {
	case 0:
		links = []link{{a, b}, {b, a}}
	case 1:
		links = []link{{a, b}}
	case 2:
		links = c.linksFrom(a)
	default:
		links = append(c.linksFrom(a), c.linksTo(a)...)
	}
	c.cut(links)
}

// cut cuts links for a while.
func (c *faults) cut(links []link) {
	c.cutFor(c.around(c.cfg.stretch(700*time.Millisecond)), links)
}

func (c *faults) cutFor(d time.Duration, links []link) {
	if c.healed || len(links) == 0 {
		return
	}
	c.probe.struck(FaultPartition)
	c.after(d, c.cutLinks(links))
}

// cutLinks cuts links until they are mended.
func (c *faults) cutLinks(links []link) (mend func()) {
	c.trace.note("cut", uint64(len(links)), 0, 0)
	c.trace.sayf("links are cut: %v", links)
	for _, l := range links {
		c.network.cut[l] = true
	}
	return func() {
		for _, l := range links {
			delete(c.network.cut, l)
		}
		c.trace.sayf("links are whole: %v", links)
	}
}

func (c *faults) linksFrom(a kv.NodeID) []link {
	var links []link
	for _, id := range c.order {
		if id != a {
			links = append(links, link{a, id})
		}
	}
	return links
}

func (c *faults) linksTo(a kv.NodeID) []link {
	links := c.linksFrom(a)
	for i, l := range links {
		links[i] = link{l.to, l.from}
	}
	return links
}

// heal ends all faults, and starts all nodes that are down.
func (c *faults) heal() {
	c.healed, c.root.history.Healed = true, c.now
	c.trace.sayf("all is well again")
	c.resting = false
	clear(c.network.cut)
	clear(c.network.apart)
	c.network.splitNews = splitNews{}
	if c.cfg.Net.Slow > 0 {
		c.slowUntil = c.now
	}
	c.cfg.Net.Drop, c.cfg.Net.Slow, c.cfg.Net.Duplicate, c.cfg.Net.Replay = 0, 0, 0, 0
	c.cfg.Net.Ordered = true // as a connection that does not break
	for _, id := range c.order {
		n := c.nodes[id]
		n.resume()
		// A step that has begun still takes its time.
		c.root.history.Healed = max(c.root.history.Healed, n.disk.stalledUntil)
		n.crashAfter, n.disk.stalledUntil = 0, 0
		n.hold(false, false)
		c.fill(n, health.RoomAmple)
		if n.state == down {
			n.start()
		}
	}
}
