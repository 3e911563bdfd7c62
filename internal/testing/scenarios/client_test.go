package scenarios

import (
	"cmp"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
	"go.etcd.io/raft/v3/raftpb"
)

// op is a client's request. Once it is answered, reply is set; lost says that the node
// died before.
type op struct {
	worker.Request
	// floor is the highest revision that any client knew before the request.
	floor kv.Revision
	reply *worker.Reply
	lost  bool
}

// ask sends a request to the node, and does not wait.
func (h *node) ask(req worker.Request) *op {
	st := h.st
	st.lastOp++
	req.ID = st.lastOp
	req.Deadline = cmp.Or(req.Deadline, h.Now()+wire.Instant(5*time.Second))
	o := &op{Request: req, floor: st.told}
	h.ops[req.ID] = o
	h.Submit(req)
	return o
}

// loseOps ends the requests of a node that has died.
func (h *node) loseOps() {
	for _, o := range h.ops {
		o.lost = true
	}
	clear(h.ops)
}

// await waits for an answer.
func (st *cluster) await(o *op) *worker.Reply {
	st.Until(fmt.Sprintf("the answer to request %d", o.ID), 10*time.Second, func() bool {
		return o.reply != nil || o.lost
	})
	if o.lost {
		st.Failf("the node died with request %d", o.ID)
	}
	return o.reply
}

// replied records an answer. Its revision must not be lower than any that a client knew
// before the request, and no two writes may share a revision.
func (st *cluster) replied(h *node, r *worker.Reply) {
	o := h.ops[r.ID]
	if o == nil || o.reply != nil {
		st.Failf("%v answers request %d, which nobody asked, or again", h.ID, r.ID)
	}
	reply := *r
	o.reply = &reply
	delete(h.ops, r.ID)
	switch {
	case r.Err != nil, o.Tenant.IsTenant(): // told and writes are the default tenant's
	case o.BumpTo != 0:
		st.told = max(st.told, r.Txn.Revision)
	case r.Txn != nil:
		st.wrote(o, r.Txn)
	case r.Range != nil:
		if r.Range.Revision < o.floor && !o.Range.Serializable {
			st.Failf("a read of %v is at %v, but %v was told before", h.ID, r.Range.Revision,
				o.floor)
		}
		st.told = max(st.told, r.Range.Revision)
	}
}

func (st *cluster) wrote(o *op, resp *kv.TxnResponse) {
	if mvcc.ReadOnly(o.Txn) || !resp.Succeeded || len(o.Txn.Success) == 0 {
		return
	}
	if resp.Revision <= o.floor {
		st.Failf("a write has %v, but %v was told before it began", resp.Revision, o.floor)
	}
	if other := st.writes[resp.Revision]; other != nil {
		st.Failf("%v is that of requests %d and %d", resp.Revision, other.ID, o.ID)
	}
	st.writes[resp.Revision] = o
	st.told = max(st.told, resp.Revision)
}

// puts returns a transaction that puts pairs of key and value.
func puts(pairs ...string) worker.Request {
	txn := &kv.TxnRequest{}
	for i := 0; i < len(pairs); i += 2 {
		txn.Success = append(txn.Success, kv.Op{Put: &kv.PutRequest{
			Key: []byte(pairs[i]), Value: []byte(pairs[i+1]),
		}})
	}
	return worker.Request{Txn: txn}
}

// deletes returns a transaction that deletes a key.
func deletes(key string) worker.Request {
	return worker.Request{Txn: &kv.TxnRequest{Success: []kv.Op{
		{Delete: &kv.DeleteRequest{Range: kv.PointRange([]byte(key))}},
	}}}
}

// gets returns a range over all keys, or one key.
func gets(key ...string) worker.Request {
	req := &kv.RangeRequest{}
	if len(key) > 0 {
		req.Range = kv.PointRange([]byte(key[0]))
	}
	return worker.Request{Range: req}
}

// write writes through the node, and returns the revision.
func (h *node) write(req worker.Request) kv.Revision {
	r := h.st.await(h.ask(req))
	if r.Err != nil {
		h.st.Failf("a write on %v: %w", h.ID, r.Err)
	}
	return r.Txn.Revision
}

func (h *node) put(key, value string) kv.Revision { return h.write(puts(key, value)) }

func (h *node) del(key string) kv.Revision { return h.write(deletes(key)) }

// get returns the value of a key, "" if there is none.
func (h *node) get(key string) string { return h.at(key, 0) }

// at returns the value of a key at a revision.
func (h *node) at(key string, rev kv.Revision) string {
	req := gets(key)
	req.Range.Revision = rev
	r := h.st.await(h.ask(req))
	if r.Err != nil {
		h.st.Failf("a read of %q on %v: %w", key, h.ID, r.Err)
	}
	return value(r.Range)
}

func value(r *kv.RangeResponse) string {
	if len(r.KVs) == 0 {
		return ""
	}
	return string(r.KVs[0].Value)
}

// expect fails unless a read of a key returns want.
func (h *node) expect(key, want string) {
	if got := h.get(key); got != want {
		h.st.Failf("%v reads %q of %q, want %q", h.ID, got, key, want)
	}
}

// compacts returns a request for a compaction.
func compacts(rev kv.Revision) worker.Request {
	return worker.Request{Compact: &wire.Compact{Revision: rev}}
}

func (h *node) compact(rev kv.Revision) {
	r := h.st.await(h.ask(compacts(rev)))
	if r.Err != nil {
		h.st.Failf("a compaction at %v: %w", rev, r.Err)
	}
}

func leaseRequest(req wire.Lease) worker.Request { return worker.Request{Lease: &req} }

// lease sends a request about a lease.
func (h *node) lease(req wire.Lease) (*wire.LeaseResponse, error) {
	r := h.st.await(h.ask(leaseRequest(req)))
	return r.Lease, r.Err
}

// alarms changes the cluster's alarms, unless op only lists them, and returns them.
func (h *node) alarms(op wire.AlarmOp, a kv.Alarm) []kv.Alarm {
	r := h.st.await(h.ask(worker.Request{Alarm: &wire.Alarm{Op: op, Alarm: a}}))
	if r.Err != nil {
		h.st.Failf("alarms on %v: %w", h.ID, r.Err)
	}
	return r.Alarms.Raised
}

// giveTo makes the node try to transfer its leaderships to another.
func (h *node) giveTo(to *node) {
	// The error is about the system shard, which it may not lead.
	_ = h.Worker().Replicas().TransferLeadership(to.ID, h.Now()+wire.Instant(5*time.Second))
}

// beginTransfer asks the leader of a shard to transfer its leadership within two
// seconds, and returns during the transfer.
func (st *cluster) beginTransfer(shard kv.ShardID, to *node) {
	l := st.leader(shard)
	members, hold := l.Replica(shard).Members(), st.Hold
	st.Hold = func(m *sim.Message) bool {
		r := m.RaftOf(shard)
		return r != nil && r.Msg.GetType() == raftpb.MsgTimeoutNow
	}
	st.must(members.RequestTransfer(to.ID, l.Now()+wire.Instant(2*time.Second)))
	st.Until("a transfer to begin", 10*time.Second, members.TransferInProgress)
	st.Hold = hold
}

// transfer transfers the leadership of a shard.
func (st *cluster) transfer(shard kv.ShardID, to *node) {
	st.beginTransfer(shard, to)
	st.Until(to.ID.String()+" to lead", 5*time.Second, func() bool {
		return st.leaderOf(shard) == to
	})
}

// prefer transfers all leaderships of a node to another.
func (st *cluster) prefer(from, to *node) {
	from.giveTo(to)
	st.Until(fmt.Sprintf("%v to lead", to.ID), 10*time.Second, func() bool {
		for _, s := range st.Shards() {
			if l := st.leaderOf(s.ID); l == nil || l == from {
				return false
			}
		}
		return true
	})
}
