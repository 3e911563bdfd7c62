package sim

import (
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// lastQuestions checks that a healed cluster serves all kinds of requests again: writes
// in every shard and over all of them, reads on every node, alarms, leases and
// compactions.
func (c *tenant) lastQuestions() error {
	q := &questions{c: c}
	everywhere := &kv.TxnRequest{}
	for i, keys := range c.keys.perShard {
		value := fmt.Appendf(nil, "last.%d", i)
		q.ask(single(kv.Op{Put: &kv.PutRequest{Key: keys[0], Value: value}}))
		everywhere.Success = append(everywhere.Success, put(keys[0], "last.all.%d", i))
	}
	q.ask(&Op{Txn: everywhere})
	for range c.order {
		q.ask(&Op{Range: &kv.RangeRequest{}})
		q.at--
		q.ask(&Op{Range: &kv.RangeRequest{Serializable: true}})
	}
	q.awaitSerializable()
	q.askAlarms()
	if c.load.LeaseHolders > 0 {
		q.askLeases()
	}
	if c.load.Compactors > 0 {
		q.ask(&Op{Compact: &CompactOp{Revision: q.revision}})
	}
	for _, op := range q.asked {
		if op.Err != nil && !c.excused(op) {
			return fmt.Errorf("all is well, but %v", op)
		}
	}
	return nil
}

// lastAnswerMax is how long each of the last requests may take.
const lastAnswerMax = 5 * time.Second

// questions sends the last requests, one after the other, each to the next node.
type questions struct {
	c     *tenant
	at    int
	asked []*Op
	// revision is the highest revision in an answer.
	revision kv.Revision
}

func (q *questions) ask(op *Op) {
	c := q.c
	n := c.nodes[c.order[q.at%len(c.order)]]
	q.at++
	c.runUntil("a node that has joined only now", lastAnswerMax, n.serves)
	op.ID, op.Client, op.Node = c.nextOp(), len(c.clients), n.id
	q.asked = append(q.asked, op)
	c.ask(n, op)
	c.runUntil("an answer", lastAnswerMax, c.idle)
	if op.Err == nil {
		q.revision = max(q.revision, op.Revision())
	}
}

// awaitSerializable writes in one shard. Serializable reads of all shards must come to see that,
// on each node and without other requests.
func (q *questions) awaitSerializable() {
	const tries, pause = 15, 300 * time.Millisecond
	write := single(put(q.c.keys.perShard[0][0], "last.alone"))
	if q.ask(write); write.Err != nil {
		return
	}
	for range q.c.order {
		for try := 1; ; try++ {
			read := &Op{Range: &kv.RangeRequest{Serializable: true}}
			if q.ask(read); read.Err != nil || read.Revision() >= write.Revision() {
				break
			}
			if q.at--; try == tries {
				q.c.failf("all is well, but after %v this stays old: %v", write, read)
			}
			q.c.runFor(q.c.cfg.stretch(pause))
		}
	}
}

// askAlarms raises an alarm, and clears it.
func (q *questions) askAlarms() {
	alarm := kv.Alarm{Node: q.c.order[0], Kind: kv.AlarmNoSpace}
	for _, req := range []wire.Alarm{
		{Op: wire.AlarmRaise, Alarm: alarm}, {Op: wire.AlarmClear, Alarm: alarm}, {},
	} {
		q.ask(&Op{Alarm: &AlarmOp{Request: req}})
	}
	q.ask(&Op{Record: &RecordOp{Request: wire.RecordRequest{Name: kv.RecordAuth}}})
}

// askLeases grants a lease, uses it and revokes it.
func (q *questions) askLeases() {
	q.c.saved.leases++
	id := q.c.saved.leases
	ttl := int64(q.c.cfg.stretch(time.Minute).Seconds())
	q.ask(leaseOp(wire.Lease{Op: wire.LeaseGrant, ID: id, TTL: ttl}))
	txn := &kv.TxnRequest{}
	for i, keys := range q.c.keys.perShard {
		txn.Success = append(txn.Success, kv.Op{Put: &kv.PutRequest{
			Key: keys[0], Value: fmt.Appendf(nil, "last.lease.%d", i), Lease: id,
		}})
	}
	q.ask(&Op{Txn: txn})
	q.ask(leaseOp(wire.Lease{Op: wire.LeaseKeepAlive, ID: id}))
	left := leaseOp(wire.Lease{Op: wire.LeaseTimeToLive, ID: id})
	left.Lease.Keys = true
	q.ask(left)
	q.ask(leaseOp(wire.Lease{Op: wire.LeaseRevoke, ID: id}))
}
