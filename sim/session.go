package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// session is a client that holds a lock as clientv3 does: by a key with a lease, which it renews
// three times in each time to live.
type session struct {
	leaseClient
	node   *node
	lease  kv.LeaseID
	ttl    time.Duration
	closed bool
}

// checkSessions checks the progress of leases and locks, in a healthy cluster: a lock stays with
// its holder while the leader dies, and passes to the next once the holder stops renewing.
func (c *tenant) checkSessions() {
	c.runUntil("the end of leader transfers", 10*time.Second, c.ready)
	leader := c.nodes[c.leader(kv.SystemShard).Leader()]
	other := c.nodes[c.order[(slices.Index(c.order, leader.id)+1)%len(c.order)]]
	key := c.keys.taskKeys("lock", 1)[0] // writes of unknown outcome may still hit the others
	holder, next := c.openSession(other), c.openSession(other)
	holder.do(func() *Op {
		return single(kv.Op{Put: &kv.PutRequest{Key: key, Lease: holder.lease}})
	})
	needsAll := func(s placement.Shard) bool {
		r := c.leader(s.ID)
		return r == nil || min(len(s.Nodes), r.Descriptor().Voters()) < 3
	}
	if !slices.ContainsFunc(c.allShards(), needsAll) {
		leader.crash(100)
	}
	c.runUntil("the next leaders", 10*time.Second, c.ready)
	if c.runFor(holder.ttl); next.tryLock(key) {
		c.failf("lease %d was renewed, but has lost its lock", holder.lease)
	}
	holder.closed = true
	for end := c.now + Time(2*holder.ttl+c.cfg.stretch(slackOfEnds)); !next.tryLock(key); {
		if c.now > end {
			c.failf("lease %d is not renewed, but keeps its lock", holder.lease)
		}
		c.runFor(holder.ttl / 3)
	}
	next.closed = true
	c.faults.heal()
}

func (c *tenant) openSession(n *node) *session {
	s := &session{
		leaseClient: leaseClient{c: c, id: len(c.clients) + 300}, node: n,
		ttl: c.cfg.stretch(kv.LeaseTTLMin * time.Second).Truncate(time.Second),
	}
	s.do(func() *Op {
		c.saved.leases++
		s.lease = c.saved.leases
		return leaseOp(wire.Lease{Op: wire.LeaseGrant, ID: s.lease, TTL: int64(s.ttl.Seconds())})
	})
	s.renew()
	return s
}

func (s *session) renew() {
	if s.closed {
		return
	}
	op := leaseOp(wire.Lease{Op: wire.LeaseKeepAlive, ID: s.lease})
	s.ask(s.node, op, func() {
		if errors.Is(op.Err, kv.ErrLeaseNotFound) && !s.closed {
			s.c.failf("a lease has expired in spite of its renewals: %v", op)
		}
	})
	s.c.after(s.ttl/3, s.renew)
}

// tryLock reports whether the session has got the lock.
func (s *session) tryLock(key []byte) bool {
	op := s.do(func() *Op {
		return &Op{Txn: &kv.TxnRequest{
			Compares: []kv.Compare{{Key: key, Target: kv.CompareVersion}},
			Success:  []kv.Op{{Put: &kv.PutRequest{Key: key, Lease: s.lease}}},
			Failure:  []kv.Op{{Range: &kv.RangeRequest{Range: kv.PointRange(key)}}},
		}}
	})
	resp := op.TxnResponse
	return resp.Succeeded || resp.Results[0].Range.KVs[0].Lease == s.lease
}

// do runs an operation, which must succeed. Only a leader that moves excuses another try.
func (s *session) do(draw func() *Op) *Op {
	for {
		op, answered := draw(), false
		s.ask(s.node, op, func() { answered = true })
		s.c.runUntil("an answer", lastAnswerMax, func() bool { return answered })
		if op.Err == nil {
			return op
		}
		if !s.c.excused(op) {
			s.c.failf("a majority is well, but %v", op)
		}
	}
}
