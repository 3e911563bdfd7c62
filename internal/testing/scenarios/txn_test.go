package scenarios

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/sim"
)

// asks selects requests of a kind from one node to another.
func asks(from, to *node, kind func(*wire.Request) bool) func(*sim.Message) bool {
	return func(l *sim.Message) bool {
		q := l.Request
		return q != nil && l.From == from.ID && l.To == to.ID && kind(q)
	}
}

// With async commit a transaction got a lower timestamp than one that had ended before
// it began (tikv#8589): a reader saw the later one and not the earlier. Here revisions
// are on their way to a shard, while the oracle assigns others, clients learn them, and
// a write comes to that shard.
func TestTiKV8589(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		clock, h := st.leader(kv.SystemShard), st.leader(2)
		st.Hold = func(l *sim.Message) bool {
			r := l.Response
			return r != nil && l.From == clock.ID && l.To == h.ID && r.Oracle != nil
		}
		o := h.ask(puts("z", "1"))
		st.Settle()
		clock.put("a", "1")
		later := h.ask(puts("y", "1"))
		st.Work()
		st.Hold = nil
		st.await(o)
		st.await(later) // its revision must be above that of a, which a client knows
		st.agree()
	}, mutant.CacheRevisions)
}

// A leader forgot with its leadership the timestamps of earlier reads, and its
// successor let a transaction commit below them (tikv#8468). Here a transaction has
// locked one shard, its request to the other is late, both are read, and the other gets
// a new leader before the request arrives.
func TestTiKV8468(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		h, old := st.node(3), st.leader(2)
		st.Hold = asks(h, old, func(q *wire.Request) bool { return q.Prepare != nil })
		o := h.ask(puts("b", "1", "y", "1"))
		st.Settle()
		r := st.await(st.node(1).ask(gets("y")))
		if r.Err != nil {
			st.Failf("a read: %w", r.Err)
		}
		at, before := r.Range.Revision, value(r.Range)
		old.giveTo(st.node(1))
		st.Until("the first to lead", 10*time.Second, func() bool {
			return st.node(1).Replica(2).Leading()
		})
		st.Hold = nil
		st.Wait(2 * time.Second)
		if o.reply == nil {
			st.await(o)
		}
		for _, h := range st.nodes {
			if after := h.at("y", at); after != before {
				st.Failf("at %v was %q, and is %q now", at, before, after)
			}
		}
		st.agree()
	}, mutant.NumberBeforePrepare)
}

// A transaction that was thought dead was rolled back, and nothing stopped its late
// requests (TiKV has rollback records for this). Here one shard has prepared, and the
// other, whose own request is late, tells it that there is no such transaction. Without
// a record of that answer, the late request is granted, and the transaction is decided
// in one shard alone.
func TestTiKVLatePrepare(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		for _, shard := range []kv.ShardID{1, 2} {
			h := st.node(3)
			st.Hold = func(l *sim.Message) bool {
				q := l.Request
				return q != nil && q.Shard == shard && l.From == h.ID && q.Prepare != nil
			}
			v := fmt.Sprint(shard)
			o := h.ask(puts("a", v, "z", v))
			st.Wait(2500 * time.Millisecond)
			st.Hold = nil
			st.await(o)
			st.Wait(time.Second)
			if a, z := st.node(1).get("a"), st.node(1).get("z"); a != z {
				st.Failf("a is %q, z is %q", a, z)
			}
		}
		st.agree()
	}, mutant.NoTombstone)
}

// jetcd, and TiDB 2.1.7, repeated a transaction whose answer was lost: it was applied
// twice, or its compare failed because of its own write (Jepsen). Here the answer is
// lost, and the leader with it.
func TestJepsenBlindRetry(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		h := st.others(l)[0]
		st.Drop = func(x *sim.Message) bool {
			r := x.Response
			return r != nil && x.From == l.ID && x.To == h.ID && r.Txn != nil
		}
		o := h.ask(puts("a", "1"))
		st.Settle()
		l.Crash()
		h.Worker().Unreachable(h.Now(), l.ID) // the connection is gone
		st.await(o)
		if !errors.Is(o.reply.Err, kv.ErrUncertain) {
			st.Failf("the transaction ends with %+v", o.reply)
		}
		r := st.await(h.ask(gets("a")))
		if r.Err != nil || len(r.Range.KVs) != 1 || r.Range.KVs[0].Version != 1 {
			st.Failf("a is %+v, %v", r.Range, r.Err)
		}
		st.agree()
	}, mutant.RetryUncertain)
}

// Stores lost acknowledged writes: Redis on Raft lost all in a failover, NATS answered
// before its fsync (Jepsen). Here all nodes lose their power at once after each answer,
// and at each step before.
func TestJepsenPowerLoss(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		for n := range 30 {
			h := st.nodes[n%3]
			for _, other := range st.nodes {
				other.StallDisk(n%2 == 1 && other != h)
			}
			o := h.ask(puts("a", fmt.Sprint(n), "z", fmt.Sprint(n)))
			for range n {
				st.Round()
			}
			for _, h := range st.nodes {
				h.Crash()
			}
			for _, h := range st.nodes {
				h.Start()
			}
			st.Until("leaders", 20*time.Second, func() bool {
				return st.leaderOf(kv.SystemShard) != nil && st.leaderOf(1) != nil &&
					st.leaderOf(2) != nil
			})
			a, z := st.node(1).get("a"), st.node(2).get("z")
			if a != z || o.reply != nil && a != fmt.Sprint(n) {
				st.Failf("after %d, a is %q and z is %q", n, a, z)
			}
		}
		st.agree()
	}, mutant.AckBeforeSync, mutant.AnswerBeforeRecord)
}
