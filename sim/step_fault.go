package sim

import (
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// txnStep is a kind of message of a transaction over several shards.
type txnStep uint8

const (
	noStep txnStep = iota
	stepPrepare
	stepPrepared
	stepNumbered
	stepDecide
	stepOutcome
	stepResolve
	stepCheckTxn
	stepSequence
	steps
)

// stepOf returns the step of a message, noStep for all others.
func stepOf(m *wire.Message) txnStep {
	switch q, a := m.Request, m.Response; {
	case q != nil && q.Sequence != nil:
		return stepSequence
	case q != nil && q.Prepare != nil:
		return stepPrepare
	case q != nil && q.Decide != nil:
		return stepDecide
	case q != nil && q.Resolve != nil:
		return stepResolve
	case q != nil && q.CheckTxn != nil:
		return stepCheckTxn
	case a != nil && a.Prepared != nil:
		return stepPrepared
	case a != nil && a.Oracle != nil && a.Oracle.Count > 0:
		return stepNumbered
	case a != nil && a.Outcome != nil:
		return stepOutcome
	}
	return noStep
}

// StepFault is a fault at the next message of a step: it strikes the sender or the
// receiver at that moment. The zero value is any step.
type StepFault struct {
	step     txnStep
	receiver bool
	kind     stepFaultKind
}

// stepFaultKind is the fault that strikes a node; peer is the other end of the message.
type stepFaultKind uint8

const (
	anyKind stepFaultKind = iota
	crashNow
	crashSoon
	crashHalfway
	isolate
	sever
	pause
	crashAnother
	stepFaultKinds
)

// armedStepFault is a StepFault that waits for its message. do replaces its kind in
// tests.
type armedStepFault struct {
	StepFault
	do func(n *node, peer kv.NodeID)
}

// armStepFault arms a fault, in place of the last one.
func (c *faults) armStepFault() {
	a := &armedStepFault{StepFault: c.cfg.Faults.At}
	if a.step == noStep {
		a.step = stepPrepare + txnStep(c.rng.IntN(int(steps-stepPrepare)))
		a.receiver = c.chance(0.5)
		a.kind = crashNow + stepFaultKind(c.rng.IntN(int(stepFaultKinds-crashNow)))
	}
	c.stepFault = a
}

// triggerStepFault is called for every message that a node has sent or is about to
// receive.
func (c *faults) triggerStepFault(n *node, peer kv.NodeID, m *wire.Message, receiver bool) {
	a := c.stepFault
	if a == nil || c.healed || a.receiver != receiver || a.step != stepOf(m) {
		return
	}
	c.stepFault = nil
	c.probe.struck(FaultAtStep)
	n.note("fault at a step", uint64(a.step), 0)
	c.trace.sayf("%v is caught at step %d", n.id, a.step)
	if a.do != nil {
		a.do(n, peer)
		return
	}
	c.strikeAt(n, peer, a.kind)
}

// strikeAt applies a fault to a node.
func (c *faults) strikeAt(n *node, peer kv.NodeID, h stepFaultKind) {
	switch h {
	case crashNow:
		c.crashFor(n)
	case crashSoon: // after a few more messages
		n.after(c.between(0, 5*time.Millisecond), func() { c.crashFor(n) })
	case crashHalfway: // among the effects of its next pass
		n.crashAfter = 1 + c.rng.IntN(4)
		n.onDeath(func() { c.restart(n) })
	case isolate:
		c.isolate(n)
	case sever: // until a transaction is aborted, so that retries come too late
		c.cutFor(c.between(800*time.Millisecond, 4*time.Second), []link{{n.id, peer}})
	case pause:
		c.pause(n, c.between(0, 3*time.Second))
	case crashAnother:
		shard := c.shards.Shards[c.rng.IntN(len(c.shards.Shards))].ID
		if leader := c.leader(shard); leader != nil {
			c.crashFor(c.nodes[leader.Leader()])
		}
	}
}

// crashFor crashes a node for a while.
func (c *faults) crashFor(n *node) {
	if n != nil && n.state != down {
		n.crash(c.unsyncedPercent())
		c.restart(n)
	}
}

// isolate cuts all links from a node, to it, or both, long enough to elect other
// leaders and settle transactions.
func (c *faults) isolate(n *node) {
	links := c.linksFrom(n.id)
	switch c.rng.IntN(3) {
	case 0:
		links = c.linksTo(n.id)
	case 1:
		links = append(links, c.linksTo(n.id)...)
	}
	c.cutFor(c.between(200*time.Millisecond, 4*time.Second), links)
}

// lag draws the extra delay of a transaction's step: up to long enough to arrive after
// the end of the transaction.
func (c *cluster) lag(m *wire.Message) time.Duration {
	if stepOf(m) == noStep || c.healed || !c.chance(c.cfg.Faults.Lag) {
		return 0
	}
	return c.between(0, 4*time.Second)
}

// unlocked reports whether no transaction holds a key anywhere.
func (c *cluster) unlocked() bool { return c.locked() == "" }

// locked names a replica that holds locks, "" if there is none. A removed replica does not count:
// it gets no more entries, and keeps its locks until it is deleted.
func (c *cluster) locked() string {
	for _, s := range c.shards.Shards {
		leader := c.leader(s.ID)
		for _, r := range c.replicas(s.ID) {
			if leader != nil && leader.Descriptor().IsRemoved(r.ID()) {
				continue
			}
			if n := r.Load().Locks; n > 0 {
				return fmt.Sprintf("replica %d of %v: %d", r.ID(), s.ID, n)
			}
		}
	}
	return ""
}

// orphanedMax is how long a transaction without a coordinator may lock keys in a healed
// cluster: an election, the time after which the primary is asked, and its answer.
const orphanedMax = 5 * time.Second

// clearingTime is what distance adds to the large deletes that are under way. A part may have only
// one key here, and four parts share a commit.
func (c *cluster) clearingTime() Time {
	for _, s := range c.shards.Shards {
		for _, r := range c.replicas(s.ID) {
			if r.Load().Clearing > 0 {
				return Time(c.cfg.Load.Keys/4) * Time(c.cfg.RoundTrip+c.cfg.Sync)
			}
		}
	}
	return 0
}

// hasLocksOfFailedCommit reports whether a transaction has locks whose coordinator has asked for
// its commit after a time, in vain. Its deadline may pass then, long after the faults.
func (c *finalChecks) hasLocksOfFailedCommit(after Time) bool {
	for id, t := range c.probe.txns {
		if t.decided || t.commitAskedAt <= after {
			continue
		}
		for _, s := range c.allShards() {
			key := keyspace.TxnKey(nil, s.ID, keyspace.KindPrepare, id.Node, id.Seq)
			for _, node := range c.order {
				if _, err := c.nodes[node].engine.Get(key); err == nil {
					return true
				}
			}
		}
	}
	return false
}

// checkLocks checks that all locks are released in time, however often their leaders change.
func (c *finalChecks) checkLocks() {
	limit := Time(c.cfg.stretch(orphanedMax))
	for !c.ready() || !c.unlocked() { // followers may not have applied everything yet
		switch {
		case c.now < c.root.history.Healed+limit+c.clearingTime():
		case c.hasLocksOfFailedCommit(c.now - limit):
		case !c.ready():
			c.failf("all is well since %v, but a shard has no leader", orphanedMax)
		default:
			c.failf("all is well since %v, but locks are left: %s", orphanedMax, c.locked())
		}
		c.runFor(20 * time.Millisecond)
	}
}
