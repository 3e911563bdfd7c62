package scenarios

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// Transactions on a range that is larger than an answer work with several shards as with one.
func TestSmallAnswersOfLargeRanges(t *testing.T) {
	tight := func(b *replica.Bounds) { b.AnswerBytesMax = 2000 }
	prove(t, setting{splitAt: []string{"m"}, bounds: tight}, func(st *cluster) {
		h, all := st.node(3), kv.Range{Start: []byte("a"), End: []byte("zz")}
		for i := range 100 {
			h.put(fmt.Sprint("b", i), "value")
			h.put(fmt.Sprint("y", i), "value")
		}
		get := func(req kv.RangeRequest) kv.Op { return kv.Op{Range: &req} }
		pop := func(key string) kv.Op { return deletes(key).Txn.Success[0] }
		put := puts("0", "v").Txn.Success[0]
		same := []kv.Compare{{
			Key: all.Start, RangeEnd: all.End, Target: kv.CompareValue, Value: []byte("value"),
		}}
		for i, txn := range []kv.TxnRequest{
			{Compares: same, Success: []kv.Op{put}},
			{Success: []kv.Op{get(kv.RangeRequest{Range: all, BytesMax: 100})}},
			{Success: []kv.Op{put}, Failure: []kv.Op{get(kv.RangeRequest{Range: all})}},
			{Success: []kv.Op{get(kv.RangeRequest{Range: all, Limit: 1}), pop("b0")}},
			{Success: []kv.Op{pop("b1"), get(kv.RangeRequest{Range: all, CountOnly: true})}},
		} {
			if r := st.await(h.ask(worker.Request{Txn: &txn})); r.Err != nil || !r.Txn.Succeeded {
				st.Failf("transaction %d: %+v", i, r)
			}
		}
		whole := &kv.TxnRequest{Success: []kv.Op{get(kv.RangeRequest{Range: all})}}
		if r := st.await(h.ask(worker.Request{Txn: whole})); !errors.Is(r.Err, kv.ErrTooLarge) {
			st.Failf("all keys: %+v", r)
		}
	})
}

// Both branches have the same filtered range, which fills most of an answer. Only one of them runs.
func TestSameSelectionInBothBranches(t *testing.T) {
	tight := func(b *replica.Bounds) { b.AnswerBytesMax = 2000 }
	prove(t, setting{splitAt: []string{"m"}, bounds: tight}, func(st *cluster) {
		const keys = 30
		h := st.node(3)
		for i := range keys {
			h.put(fmt.Sprint("b", i), "value")
		}
		get := func() kv.Op {
			return kv.Op{Range: &kv.RangeRequest{Select: &kv.Selection{MinMod: 1}}}
		}
		r := st.await(h.ask(worker.Request{Txn: &kv.TxnRequest{
			Compares: []kv.Compare{{Key: []byte("z"), Target: kv.CompareVersion, Number: 1}},
			Success:  append(puts("z", "v").Txn.Success, get()),
			Failure:  []kv.Op{get()},
		}}))
		if st.must(r.Err); len(r.Txn.Results[0].Range.KVs) != keys {
			st.Failf("the answer is %+v", r.Txn.Results[0].Range)
		}
	})
}

// Each put of a transaction over several shards has a new lease. One in the branch that does
// not run does not exist.
func TestTxnWithManyLeases(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		txn := &kv.TxnRequest{Failure: attaches(999, "z").Txn.Success}
		for id := range kv.LeaseID(128) {
			st.grant(1+id, 600)
			key := fmt.Sprint("az"[id%2:][:1], id)
			txn.Success = append(txn.Success, attaches(1+id, key).Txn.Success...)
		}
		st.node(3).write(worker.Request{Txn: txn})
	})
}

// A transaction that waits for locks shard by shard hears from the first shard that its lease is
// new there. It activates the lease at once, and so waits in the second shard only once.
func TestNewLeaseBeforeMoreLocks(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		h, second := st.node(3), st.leader(2)
		h.Worker().AvoidBatches()
		st.grant(1, 600)
		st.Hold = func(l *sim.Message) bool { return l.Request != nil && l.Request.Decide != nil }
		holder := h.ask(puts("a", "1", "z", "1"))
		st.Settle()
		txn := attaches(1, "a").Txn
		txn.Success = append(txn.Success, attaches(1, "z").Txn.Success...)
		o := h.ask(worker.Request{Txn: txn})
		st.Settle()
		waited := map[wire.TxnID]bool{}
		st.Hold = asks(h, second, func(q *wire.Request) bool {
			if q.Prepare != nil && q.Prepare.Wait {
				waited[q.Prepare.Txn] = true
			}
			return false
		})
		st.await(holder)
		if r := st.await(o); r.Err != nil || len(waited) != 1 {
			st.Failf("%d tries waited in the second shard: %v", len(waited), r.Err)
		}
	})
}

// A coordinator's machine is paused, with its clock, after it has asked for the commit. When it
// asks again, the outcome is forgotten. It must not take that for an abort.
func TestForgottenCommitIsNotRepeated(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}, mode: replica.ReadQuorum}, func(st *cluster) {
		h, other, asked := st.node(3), st.node(1), false
		st.Drop = func(m *sim.Message) bool {
			asked = asked || m.From == h.ID && m.Request != nil && m.Request.Decide != nil
			return asked && m.To == h.ID
		}
		o := h.ask(puts("a", "old", "z", "old"))
		st.Until("the request to commit", time.Second, func() bool { return asked })
		h.Pause()
		h.StopClock(time.Minute)
		end := st.Now() + time.Minute
		st.Wait(3 * time.Second)
		other.expect("a", "old")
		other.write(puts("a", "new", "z", "new"))
		st.Wait(end - st.Now())
		st.Drop = nil
		h.Resume()
		if err := st.await(o).Err; !errors.Is(err, kv.ErrUncertain) {
			st.Failf("the transaction ends with %v", err)
		}
		st.Wait(time.Second)
		other.expect("a", "new")
	})
}

// The primary shard aborts a transaction whose coordinator is paused with its clock, and the other
// shard releases its locks. A minute later the primary's Prepare is repeated.
func TestOldAbortStillHolds(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}, mode: replica.ReadQuorum}, func(st *cluster) {
		h, prepared := st.node(3), 0
		h.Worker().AvoidBatches()
		st.Drop = func(m *sim.Message) bool {
			if m.To == h.ID && m.Response != nil && m.Response.Prepared != nil {
				prepared++
			}
			r := m.Request
			return r != nil && r.Prepare != nil && r.Prepare.Primary == r.Shard
		}
		o := h.ask(puts("a", "1", "z", "1"))
		h.ask(puts("b", "1", "y", "1")) // its abort is the one that is kept
		st.Until("the other shard's answers", time.Second, func() bool { return prepared == 2 })
		st.Wait(tick)
		h.Pause()
		h.StopClock(time.Minute)
		st.Wait(time.Minute)
		st.Drop = nil
		h.Resume()
		st.must(st.await(o).Err)
		st.node(1).expect("a", "1")
		st.node(1).expect("z", "1")
	})
}

// A transaction that can't reach one shard soon leaves its keys in the other to others.
func TestLocksDoNotWaitForSilentShard(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		h, l := st.node(3), st.leader(2)
		h.write(puts("a", "0", "z", "0"))
		st.Wait(tick)
		st.Drop = func(m *sim.Message) bool {
			return m.From == h.ID && m.To == l.ID || m.From == l.ID && m.To == h.ID
		}
		h.ask(puts("a", "1", "z", "1"))
		st.Wait(tick)
		began := st.Now()
		if st.node(1).put("a", "2"); st.Now() > began+2500*time.Millisecond {
			st.Failf("the put took %v", st.Now()-began)
		}
	})
}

// One whose shard is slow, but answers heartbeats, keeps its locks and needs no second try.
func TestFirstTryWaitsForSlowShard(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		h, tries := st.node(3), map[wire.TxnID]bool{}
		st.Drop = func(m *sim.Message) bool {
			if r := m.Request; r != nil && r.Prepare != nil {
				tries[r.Prepare.Txn] = true
			}
			return false
		}
		st.Hold = func(m *sim.Message) bool {
			return m.From == st.leader(2).ID && m.Response != nil && m.Response.Prepared != nil
		}
		o := h.ask(puts("a", "1", "z", "1"))
		st.Wait(3 * time.Second)
		st.Hold = nil
		if st.must(st.await(o).Err); len(tries) != 1 {
			st.Failf("%d tries", len(tries))
		}
	})
}
