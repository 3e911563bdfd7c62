package scenarios

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

func isDecide(l *sim.Message) bool { return l.Request != nil && l.Request.Decide != nil }

// coordinator returns a node that leads no shard of keys, once it knows the others' release.
func (st *cluster) coordinator() *node {
	h := st.node(3)
	st.Until("greetings", 5*time.Second, func() bool {
		return h.Knows(st.node(1).Node) && h.Knows(st.node(2).Node)
	})
	return h
}

// sequencer makes that node the leader of the system shard, so that all steps of its batches are
// messages.
func (st *cluster) sequencer() *node {
	h := st.coordinator()
	st.transfer(kv.SystemShard, h)
	return h
}

// contend has one transaction lock a and z and wait for its decision, and a second one begin a
// batch behind it. Then it sends requests, which wait for that batch if they can.
func (h *node) contend(reqs ...worker.Request) (ops []*op) {
	st, held := h.st, h.st.Hold
	st.Hold = func(l *sim.Message) bool { return isDecide(l) || held != nil && held(l) }
	for _, req := range append([]worker.Request{puts("a", "", "z", ""), puts("a", "", "z", "")},
		reqs...) {
		ops = append(ops, h.ask(req))
		st.Settle()
	}
	return ops[2:]
}

// countDecisions lets all messages go, and counts the tries that ask to be committed.
func (st *cluster) countDecisions() map[wire.TxnID]bool {
	tries := map[wire.TxnID]bool{}
	st.Hold = func(l *sim.Message) bool {
		if isDecide(l) {
			tries[l.Request.Decide.Txn] = true
		}
		return false
	}
	return tries
}

func writesBoth(n int) (reqs []worker.Request) {
	for i := range n {
		reqs = append(reqs, puts("a", fmt.Sprint(i), "z", fmt.Sprint(i)))
	}
	return reqs
}

// Transactions that wait for the same keys are committed together, each at its own revision.
func TestBatchSharesOneDecision(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		h := st.sequencer()
		ops := h.contend(writesBoth(50)...)
		tries := st.countDecisions()
		for i, o := range ops {
			r := st.await(o)
			st.must(r.Err)
			for _, key := range []string{"a", "z"} {
				if got := h.at(key, r.Txn.Revision); got != fmt.Sprint(i) {
					st.Failf("%s is %q at the revision of transaction %d", key, got, i)
				}
			}
		}
		if len(tries) > 3 {
			st.Failf("%d tries were committed", len(tries))
		}
	})
}

// One transaction of a batch fails, and one expires while it waits. The others don't notice.
func TestBatchLeavesOutFailures(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		h := st.sequencer()
		failing, expiring := puts("a", "failed", "y", ""), puts("a", "expired", "x", "expired")
		failing.Txn.Success[1].Put.IgnoreValue = true
		expiring.Deadline = h.Now() + wire.Instant(200*time.Millisecond)
		ops := h.contend(puts("a", "1", "z", "1"), failing, expiring, puts("a", "2", "z", "2"))
		if err := st.await(ops[2]).Err; !errors.Is(err, kv.ErrTimeout) {
			st.Failf("the one that expires: %v", err)
		}
		st.Hold = nil
		if err := st.await(ops[1]).Err; !errors.Is(err, kv.ErrKeyNotFound) {
			st.Failf("the one that fails: %v", err)
		}
		st.must(st.await(ops[0]).Err)
		st.must(st.await(ops[3]).Err)
		h.expect("a", "2")
		h.expect("x", "")
	})
}

// Transactions whose leases are new in the last shard meet again in a batch once these are
// active. One has a lease that does not exist.
func TestBatchWithNewLeases(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		var reqs []worker.Request
		for id := range kv.LeaseID(30) {
			if id > 0 {
				st.grant(1+id, 600)
			}
			req := attaches(1+id, fmt.Sprint("z", id))
			req.Txn.Success = append(req.Txn.Success, puts("a", "v").Txn.Success...)
			reqs = append(reqs, req)
		}
		ops := st.sequencer().contend(reqs...)
		tries := st.countDecisions()
		if err := st.await(ops[0]).Err; !errors.Is(err, kv.ErrLeaseNotFound) {
			st.Failf("without a lease: %v", err)
		}
		for _, o := range ops[1:] {
			st.must(st.await(o).Err)
		}
		if len(tries) > 6 {
			st.Failf("%d tries were committed", len(tries))
		}
	})
}

// A transaction that expires while its batch is being committed has an unknown outcome. The
// others wait on.
func TestBatchOutlivesMember(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		h := st.sequencer()
		hasty := puts("a", "1", "x", "1")
		hasty.Deadline = h.Now() + wire.Instant(600*time.Millisecond)
		ops := h.contend(hasty, puts("a", "2", "z", "2"))
		st.Hold = func(l *sim.Message) bool {
			return isDecide(l) && mvcc.IsBatch(l.Request.Decide.Effect)
		}
		if err := st.await(ops[0]).Err; !errors.Is(err, kv.ErrUncertain) {
			st.Failf("the one that expires: %v", err)
		}
		st.Hold = nil
		st.must(st.await(ops[1]).Err)
		h.expect("x", "1")
	})
}

// A sorted range finds the writes of the transactions that waited for the same keys before it.
func TestBatchHidesNoWritesFromSelection(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		var reqs []worker.Request
		for i := range 10 {
			req := puts("a", "v", fmt.Sprint("queue/", i), "v")
			req.Txn.Success = append(req.Txn.Success, kv.Op{Range: &kv.RangeRequest{
				Range: kv.PrefixRange([]byte("queue/")), WantCount: true,
				Select: &kv.Selection{SortBy: kv.SortByCreate, Best: 1},
			}})
			reqs = append(reqs, req)
		}
		ops, lengths := st.sequencer().contend(reqs...), map[int64]bool{}
		tries := st.countDecisions()
		for _, o := range ops {
			r := st.await(o)
			st.must(r.Err)
			lengths[r.Txn.Results[2].Range.Count] = true
		}
		if len(tries) > 4 || len(lengths) != len(ops) { // the first batch walks only one range
			st.Failf("in %d tries the queue had these lengths: %v", len(tries), lengths)
		}
	})
}

// Transactions share a batch if each writes another key of a range that all of them read.
func TestBatchOfReadersOfOneRange(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		var reqs []worker.Request
		for i := range 30 {
			req := puts(fmt.Sprint("k", i), "v")
			req.Txn.Success = append(req.Txn.Success, kv.Op{Range: &kv.RangeRequest{
				Range: kv.Range{Start: []byte("b")}, CountOnly: true,
			}})
			reqs = append(reqs, req)
		}
		ops, counts := st.sequencer().contend(reqs...), map[int64]bool{}
		tries := st.countDecisions()
		for _, o := range ops {
			r := st.await(o)
			st.must(r.Err)
			counts[r.Txn.Results[1].Range.Count] = true
		}
		if len(tries) > 4 || len(counts) != len(ops) {
			st.Failf("%d tries were committed, and found the counts %v", len(tries), counts)
		}
	})
}

// Transactions that compare a range share a batch, until one of them writes in that range.
func TestBatchWithComparedRange(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		const locker = 18
		reqs := writesBoth(locker + 2)
		reqs[locker] = puts("a", "", "z", "", "lock/1", "")
		for _, req := range reqs {
			req.Txn.Compares = []kv.Compare{{
				Key: []byte("lock/"), RangeEnd: []byte("lock0"),
				Target: kv.CompareVersion, Relation: kv.Equal,
			}}
		}
		ops := st.sequencer().contend(reqs...)
		tries := st.countDecisions()
		for i, o := range ops {
			r := st.await(o)
			if st.must(r.Err); r.Txn.Succeeded != (i <= locker) {
				st.Failf("the compare of transaction %d is %v", i, r.Txn.Succeeded)
			}
		}
		if len(tries) > 5 {
			st.Failf("%d tries were committed", len(tries))
		}
	})
}

func asksLeaseKeys(l *sim.Message) bool {
	return l.Request != nil && l.Request.Lease != nil && l.Request.Lease.Op == wire.LeaseKeys
}

// beginRevocation attaches b and y to a lease, and revokes it. That stops before they are deleted.
func (h *node) beginRevocation(id kv.LeaseID) {
	st := h.st
	st.grant(id, 600)
	h.write(attaches(id, "b", "y"))
	st.Hold = asksLeaseKeys
	h.ask(leaseRequest(wire.Lease{Op: wire.LeaseRevoke, ID: id}))
	st.Settle()
}

// A transaction whose only try was a batch tries again when the lease that it keeps is gone.
func TestBatchWithKeptLeaseThatEnds(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		h := st.sequencer()
		h.beginRevocation(7)
		keeps := puts("a", "kept", "y", "kept")
		keeps.Txn.Success[1].Put.IgnoreLease = true
		ops := h.contend(keeps, puts("a", "1", "z", "1"))
		st.Hold = asksLeaseKeys
		st.must(st.await(ops[1]).Err)
		st.Hold = nil
		if err := st.await(ops[0]).Err; !errors.Is(err, kv.ErrKeyNotFound) {
			st.Failf("the one that keeps the lease: %v", err)
		}
	})
}

func preparesLease(l *sim.Message, id kv.LeaseID) bool {
	return l.Request != nil && l.Request.Prepare != nil &&
		slices.Contains(l.Request.Prepare.Leases, id)
}

// A lease ends between its activation and the next batch. The transaction learns that without
// waiting for locks a third time.
func TestBatchWithLeaseThatEndsAfterActivation(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		h := st.sequencer()
		st.grant(7, 600)
		ops := h.contend(attaches(7, "a", "z"))
		tries, revoked := map[wire.TxnID]bool{}, false
		st.Hold = func(l *sim.Message) bool {
			if !preparesLease(l, 7) {
				return false
			}
			tries[l.Request.Prepare.Txn] = true
			return len(tries) > 1 && !revoked
		}
		st.Until("the second batch", 5*time.Second, func() bool { return len(tries) > 1 })
		st.must(st.await(h.ask(leaseRequest(wire.Lease{Op: wire.LeaseRevoke, ID: 7}))).Err)
		revoked = true
		if err := st.await(ops[0]).Err; !errors.Is(err, kv.ErrLeaseNotFound) || len(tries) != 2 {
			st.Failf("after %d tries: %v", len(tries), err)
		}
	})
}

// A transaction waits for the revocation of its lease. The others of its batch don't.
func TestBatchWaitsForNoRevocation(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		h := st.sequencer()
		h.beginRevocation(7)
		ops := h.contend(attaches(7, "a", "z"), puts("a", "1", "z", "1"))
		st.Hold = asksLeaseKeys
		st.must(st.await(ops[1]).Err)
		st.Hold = nil
		if err := st.await(ops[0]).Err; !errors.Is(err, kv.ErrLeaseNotFound) {
			st.Failf("the one with the lease: %v", err)
		}
	})
}

// The results of a batch are in memory at once, so they are bounded as those of one transaction
// are. The transactions that don't fit are the next batch.
func TestBatchBoundsItsResults(t *testing.T) {
	const valueBytes, answerBytesMax = 50_000, 1 << 20
	set := twoShards
	set.bounds = func(b *replica.Bounds) { b.AnswerBytesMax = answerBytesMax }
	prove(t, set, func(st *cluster) {
		h := st.sequencer()
		h.put("long", strings.Repeat("v", valueBytes))
		reqs := writesBoth(100)
		for _, req := range reqs {
			read := kv.Op{Range: &kv.RangeRequest{Range: kv.PointRange([]byte("long"))}}
			req.Txn.Success = append(req.Txn.Success, read)
		}
		ops, last := h.contend(reqs...), kv.Revision(0)
		tries := st.countDecisions()
		for i, o := range ops {
			r := st.await(o)
			if st.must(r.Err); r.Txn.Revision <= last {
				st.Failf("transaction %d overtakes the one before it", i)
			}
			last = r.Txn.Revision
		}
		if least := len(ops) * valueBytes / answerBytesMax; len(tries) <= least ||
			len(tries) > 2*least {
			st.Failf("%d tries were committed", len(tries))
		}
	})
}
