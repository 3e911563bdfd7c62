package sim

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// LeaseOp is a client's request about a lease, and its response.
type LeaseOp struct {
	Request wire.Lease
	// Keys asks for the attached keys.
	Keys     bool
	Response *wire.LeaseResponse
}

func (o *LeaseOp) String() string {
	verbs := [...]string{"grant", "revoke", "keep alive", "time to live", "list"}
	text := fmt.Sprintf("lease %d: %s", o.Request.ID, verbs[o.Request.Op])
	if o.Request.TTL > 0 {
		text += fmt.Sprintf(" %d s", o.Request.TTL)
	}
	if r := o.Response; r != nil {
		text += fmt.Sprintf(" = %d of %d s, keys %q, ids %v, grant %x, at %v", r.Lease.TTL,
			r.Lease.Granted, r.Lease.Keys, r.IDs, r.GrantID, r.Lease.Revision)
	}
	return text
}

// leaseClient is a client that holds leases: it attaches keys of all shards to them,
// keeps some alive, lets others expire, revokes some, and uses leases that have ended.
type leaseClient struct {
	c    *tenant
	id   int
	held []heldLease
}

// heldLease is a lease as its client knows it. The client lets an abandoned one expire.
type heldLease struct {
	id        kv.LeaseID
	abandoned bool
}

// leasesHeldMax is how many leases a client uses: the newest ones, of which some may
// have ended.
const leasesHeldMax = 4

// startLeaseClients starts the lease clients.
func (c *tenant) startLeaseClients() {
	for i := range c.load.LeaseHolders {
		k := &leaseClient{c: c, id: len(c.clients) + 200 + i}
		k.begin()
	}
}

// begin starts the next operation after a pause, until the cluster is healed.
func (k *leaseClient) begin() {
	c := k.c
	c.after(c.think(c.load.Think), func() {
		if c.isLoaded() {
			k.next()
		}
	})
}

func (k *leaseClient) next() {
	c := k.c
	n := c.anybody()
	if !n.serves() {
		k.begin()
		return
	}
	op := k.draw()
	k.ask(n, op, k.begin)
}

// ask sends an operation to a node, and calls then at its end.
func (k *leaseClient) ask(n *node, op *Op, then func()) {
	op.ID, op.Client, op.Node = k.c.nextOp(), k.id, n.id
	op.then = then
	if l := op.Lease; l != nil && l.Request.Op == wire.LeaseGrant {
		op.then = func() {
			k.granted(op)
			then()
		}
	}
	k.c.name(op)
	k.c.ask(n, op)
}

// granted uses some leases just when they expire if they are not kept alive, or soon
// after: a leader that notices the end late might still call them alive.
func (k *leaseClient) granted(op *Op) {
	c := k.c
	if op.Outcome() != Done || !c.chance(0.5) {
		return
	}
	end := op.Answered + Time(op.Lease.Request.TTL)*Time(time.Second)
	early, late := -100*time.Millisecond, 400*time.Millisecond
	if c.chance(0.5) {
		early, late = 0, tickEvery
	}
	c.at(end+Time(c.between(early, late)), func() {
		n := c.anybody()
		if !c.isLoaded() || !n.serves() {
			return
		}
		verb := wire.LeaseKeepAlive
		if c.chance(0.5) {
			verb = wire.LeaseTimeToLive
		}
		k.ask(n, useOfLease(verb, op.Lease.Request.ID), func() {})
	})
}

// useOfLease returns a keep-alive or a query. Some leases get those of earlier releases.
func useOfLease(verb wire.LeaseOp, id kv.LeaseID) *Op {
	return leaseOp(wire.Lease{Op: verb, ID: id, Early: id%4 != 0})
}

func (k *leaseClient) draw() *Op {
	c := k.c
	if len(k.held) == 0 {
		return k.grant()
	}
	l := k.held[c.rng.IntN(len(k.held))]
	switch n := c.rng.IntN(100); {
	case n < 12:
		return k.grant()
	case n < 35 && (!l.abandoned || c.chance(0.1)):
		return useOfLease(wire.LeaseKeepAlive, l.id)
	case n < 75:
		return k.puts(l.id)
	case n < 91:
		op := useOfLease(wire.LeaseTimeToLive, l.id)
		op.Lease.Keys = c.chance(0.5)
		return op
	case n < 97:
		return leaseOp(wire.Lease{Op: wire.LeaseRevoke, ID: l.id})
	}
	return leaseOp(wire.Lease{Op: wire.LeaseList})
}

func leaseOp(req wire.Lease) *Op { return &Op{Lease: &LeaseOp{Request: req}} }

// grant returns the grant of a lease with a new ID, and a time to live that fits the
// run. Runs with a recovery also have old IDs, and leases that never expire.
func (k *leaseClient) grant() *Op {
	c := k.c
	c.saved.leases++
	id, longest := c.saved.leases, max(1, int(c.load.Length/(2*time.Second)))
	if c.cfg.Recover && c.chance(0.3) { // a recovery may have lost this one, or its end
		id = 1 + kv.LeaseID(c.rng.Int64N(int64(id)))
	}
	id = spread(id)
	k.held = append(k.held, heldLease{id: id, abandoned: c.chance(0.4)})
	if len(k.held) > leasesHeldMax {
		k.held = slices.Delete(k.held, 0, 1)
	}
	ttl := c.cfg.slowest().LeaseTTLMin() + int64(c.rng.IntN(longest))
	if c.cfg.Recover && c.chance(0.4) {
		ttl = longTTL
	}
	return leaseOp(wire.Lease{Op: wire.LeaseGrant, ID: id, TTL: ttl})
}

// spread maps 1, 2, 3 and so on to distinct IDs at both ends of the positive and negative numbers.
func spread(n kv.LeaseID) kv.LeaseID {
	return [...]kv.LeaseID{n, -n, math.MaxInt64 - n/4, math.MinInt64 + n/4}[n%4]
}

// puts attaches keys of one or several shards to a lease, at times each to another, or writes a
// key without changing its lease.
func (k *leaseClient) puts(lease kv.LeaseID) *Op {
	c := k.c
	if c.chance(0.1) {
		key := c.keys.all[c.rng.IntN(len(c.keys.all))]
		return single(kv.Op{Put: &kv.PutRequest{Key: key, IgnoreLease: true}})
	}
	txn, taken := &kv.TxnRequest{}, map[string]bool{}
	several := c.chance(0.2)
	for range 1 + c.rng.IntN(3) {
		key := c.keys.pick(c.rng, c.keys.shard(c.rng))
		if several {
			lease = k.held[c.rng.IntN(len(k.held))].id
		}
		if !taken[string(key)] {
			taken[string(key)] = true
			txn.Success = append(txn.Success, kv.Op{Put: &kv.PutRequest{Key: key, Lease: lease}})
		}
	}
	if c.chance(0.2) {
		txn = &kv.TxnRequest{Success: []kv.Op{{Txn: txn}}}
	}
	return &Op{Txn: txn}
}
