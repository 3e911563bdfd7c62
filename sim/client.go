package sim

import (
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/txn"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// client does one operation after the other, mostly on its own node. It does not retry
// failed operations, except as secondTry says.
type client struct {
	c    *tenant
	id   int
	node kv.NodeID
	// restless clients change their node all the time.
	restless bool
	// task chooses the client's operations.
	task task
	// known has the last version that the client saw of each key, for compares.
	known map[string]kv.KeyValue
	// revision is the highest revision that the client saw.
	revision kv.Revision
	// again is an operation of unknown outcome that the client repeats.
	again *Op
}

func newClient(c *tenant, id int) *client {
	return &client{
		c: c, id: id, node: c.order[id%len(c.order)], restless: id%3 == 2,
		task: c.load.taskOf(id), known: map[string]kv.KeyValue{},
	}
}

// begin starts the next operation after a pause, until the cluster is healed.
func (cl *client) begin() {
	c := cl.c
	think := c.around(c.cfg.stretch(c.load.Think))
	if c.chance(0.3) {
		think = 0
	}
	c.after(think+c.rest(), func() {
		if c.isLoaded() {
			cl.next()
		}
	})
}

// rest returns how long the clients still rest.
func (c *tenant) rest() time.Duration {
	rest := c.cfg.stretch(c.load.Rest)
	if rest == 0 {
		return 0
	}
	return max(0, rest-time.Duration(c.now)%(2*rest))
}

// think draws the pause of a client with a special job. In the default tenant these do not rest.
// In another they do, so that its leases expire while its shard sleeps.
func (c *tenant) think(mean time.Duration) time.Duration {
	if mean = c.cfg.stretch(mean); c.id.IsTenant() {
		return c.around(mean) + c.rest()
	}
	return c.around(mean)
}

func (cl *client) next() {
	c := cl.c
	if cl.restless || c.chance(0.02) {
		cl.node = c.order[c.rng.IntN(len(c.order))]
	}
	n := c.nodes[cl.node]
	if !n.serves() {
		cl.node = c.order[c.rng.IntN(len(c.order))]
		c.after(c.between(time.Millisecond, 20*time.Millisecond), cl.begin)
		return
	}
	op := cl.secondTry()
	if op == nil {
		op = cl.task.draw(cl)
	}
	op.ID, op.Client, op.Node = c.nextOp(), cl.id, cl.node
	if _, any := cl.task.(anything); any && op.Txn != nil && op.Again == 0 && op.ID%16 == 5 {
		op.Txn.BytesMax = 80 // about two keys
	}
	c.name(op)
	c.ask(n, op)
}

// secondTry returns the operation to repeat, nil for none. It may then take effect
// twice: only a compare prevents that.
func (cl *client) secondTry() *Op {
	old := cl.again
	cl.again = nil
	if old == nil {
		return nil
	}
	return &Op{Again: old.ID, Txn: old.Txn, Range: old.Range}
}

// nextOp is the number of the operation that begins next. No other tenant uses it.
func (c *tenant) nextOp() uint64 { return c.history.opsAfter + uint64(len(c.history.Ops)+1) }

// ask sends an operation to a node.
func (c *tenant) ask(n *node, op *Op) {
	op.tenant, op.Asked = c, c.now
	c.history.begin(op)
	c.waiting[op.ID] = op
	n.note("ask", op.ID, uint64(op.Client))
	if c.trace.wordy() {
		c.trace.sayf("%v", op)
	}
	patience := c.between(300*time.Millisecond, 4*time.Second)
	if !c.healed && c.chance(0.1) {
		patience = c.between(time.Millisecond, 100*time.Millisecond)
	}
	if c.cfg.Sizes.Keep > 0 {
		patience = min(patience, c.cfg.Sizes.Keep/5)
	}
	if c.calm || c.healed {
		patience += 2 * time.Second // for operations that queue for locks on a slow network
	}
	patience, op.Clears = c.cfg.stretch(patience), c.clears(op)
	op.DirectBytes = c.directBytes(op)
	t := n.threads[c.rng.IntN(len(n.threads))]
	t.post(input{call: func(now wire.Instant) {
		c.lastDeadline = max(c.lastDeadline, c.now+Time(n.local(patience)))
		t.submit(now, op.request(now+wire.Instant(patience)))
	}})
	c.giveUpAfter(n, op, n.local(patience)+500*time.Millisecond)
}

// clears chooses transactions for the path of large deletes. It takes none of a tenant, whose quota
// only the first attempt checks.
func (c *cluster) clears(op *Op) bool {
	return c.cfg.Load.Clearers > 0 && op.ID%2 == 0 && op.Txn != nil && !op.tenant.id.IsTenant() &&
		!op.Txn.DeletesRange() && txn.CanClear(op.Txn)
}

// directBytes takes all values of some transactions for long ones, and some values of others.
func (c *cluster) directBytes(op *Op) int {
	if op.Txn == nil || op.ID%3 == 0 {
		return 0
	}
	return [...]int{1, 1, 8, wire.LongValueBytes}[op.ID/3%4]
}

// giveUpAfter ends an operation that has no answer after a time. Where outcomes are forgotten
// soon, the time begins anew after the node was frozen: its late answer must be right too.
func (c *tenant) giveUpAfter(n *node, op *Op, d time.Duration) {
	began := c.now
	c.after(d, func() {
		if c.cfg.Sizes.Keep > 0 && n.clock.resumesAt > began && c.waiting[op.ID] != nil {
			c.giveUpAfter(n, op, d)
			return
		}
		c.finish(op, worker.Reply{Err: errGaveUp})
	})
}

// errGaveUp is the client's error for an operation without an answer.
var errGaveUp = fmt.Errorf("%w: the client gave up", kv.ErrUncertain)

// replied sends a worker's reply to the client.
func (c *cluster) replied(n *node, r *worker.Reply) {
	if d := c.driven; d != nil && r.ID < placeID {
		d.options.Replied(d.Node(n.id), r)
		return
	}
	if r.ID == repairID {
		c.repairs[n.id].replied(r)
	}
	op := c.waiting[r.ID]
	if op == nil || op.Node != n.id {
		return
	}
	reply := *r
	c.after(c.between(0, 200*time.Microsecond), func() { op.tenant.finish(op, reply) })
}

// lostNode fails the pending operations of a node that died.
func (c *tenant) lostNode(n *node) {
	for _, op := range c.history.Ops {
		if op.Node == n.id && c.waiting[op.ID] != nil {
			c.after(c.around(time.Millisecond), func() {
				c.finish(op, worker.Reply{Err: errConnection})
			})
		}
	}
}

var errConnection = fmt.Errorf("%w: the connection broke", kv.ErrUncertain)

// finish ends an operation, once.
func (c *tenant) finish(op *Op, r worker.Reply) {
	if c.waiting[op.ID] == nil {
		return
	}
	delete(c.waiting, op.ID)
	op.Answered = c.now
	if !op.take(&r) {
		c.failf("a reply says nothing: %v", op)
	}
	c.history.end(op)
	c.probe.finished(op)
	c.checkReason(op)
	c.checkPrompt(op)
	rev := kv.Revision(0)
	if r.Err == nil {
		rev = op.Revision()
	}
	c.trace.note("done", uint64(op.Node), op.ID, uint64(rev))
	if c.trace.wordy() {
		c.trace.sayf("%v", op)
	}
	if op.Client < len(c.clients) {
		cl := c.clients[op.Client]
		cl.learn(op)
		cl.begin()
	}
	if op.then != nil {
		op.then()
	}
}

// request returns the operation as a request to a worker.
func (o *Op) request(deadline wire.Instant) worker.Request {
	req := worker.Request{ID: o.ID, Txn: o.Txn, Range: o.Range, Deadline: deadline}
	req.Tenant, req.Clears, req.DirectBytes = o.tenant.id, o.Clears, o.DirectBytes
	req.LongValues = o.ID%4 == 0 // so that followers read single keys too
	if o.BumpTo != 0 {
		req.Txn, req.BumpTo = nil, o.BumpTo
	}
	if o.Compact != nil {
		req.Compact = &wire.Compact{Revision: o.Compact.Revision}
	}
	if o.Alarm != nil {
		ask := o.Alarm.Request
		req.Alarm = &ask
	}
	if o.Record != nil {
		ask := o.Record.Request
		req.Record = &ask
	}
	if o.Lease != nil {
		ask := o.Lease.Request
		req.Lease, req.LeaseKeys = &ask, o.Lease.Keys
	}
	return req
}

// take stores the reply, and reports whether it fits the request.
func (o *Op) take(r *worker.Reply) bool {
	o.TxnResponse, o.RangeResponse, o.Err = r.Txn, r.Range, r.Err
	switch {
	case r.Err != nil:
		return true
	case o.Compact != nil:
		o.Compact.Response = r.Compacted
		return r.Compacted != nil
	case o.Lease != nil:
		o.Lease.Response = r.Lease
		return r.Lease != nil
	case o.Alarm != nil:
		o.Alarm.Response = r.Alarms
		return r.Alarms != nil
	case o.Record != nil:
		o.Record.Response = r.Record
		return r.Record != nil
	}
	return r.Txn != nil || r.Range != nil
}

// learn remembers the revisions and versions in an answer.
func (cl *client) learn(op *Op) {
	if op.Err != nil {
		if cl.c.chance(0.3) {
			cl.node = cl.c.order[cl.c.rng.IntN(len(cl.c.order))]
		}
		if _, any := cl.task.(anything); any && op.Outcome() == Unknown && cl.c.chance(0.5) {
			cl.again = op
		}
		return
	}
	cl.revision = max(cl.revision, op.Revision())
	if op.RangeResponse != nil {
		cl.learnRange(op.RangeResponse)
		return
	}
	cl.learnResults(op.TxnResponse.Results)
}

func (cl *client) learnResults(results []kv.Result) {
	for _, result := range results {
		switch {
		case result.Range != nil:
			cl.learnRange(result.Range)
		case result.Txn != nil:
			cl.learnResults(result.Txn.Results)
		}
	}
}

func (cl *client) learnRange(r *kv.RangeResponse) {
	for _, pair := range r.KVs {
		cl.known[string(pair.Key)] = pair
	}
}
