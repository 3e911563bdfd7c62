package scenarios

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// fourShards has the keys that begin with a, b, c and d in shards 1 to 4.
var fourShards = setting{splitAt: []string{"b", "c", "d"}}

func isSequence(l *sim.Message) bool { return l.Request != nil && l.Request.Sequence != nil }

// pairs returns transactions that each put two keys of their own, with these prefixes.
func pairs(n int, first, second string) (reqs []worker.Request) {
	for i := range n {
		reqs = append(reqs, puts(fmt.Sprint(first, i), "v", fmt.Sprint(second, i), "v"))
	}
	return reqs
}

func (h *node) askAll(reqs []worker.Request) (ops []*op) {
	for _, req := range reqs {
		ops = append(ops, h.ask(req))
	}
	return ops
}

// succeedWithin fails unless all requests succeed in time.
func (st *cluster) succeedWithin(limit time.Duration, ops []*op) {
	began := st.Now()
	for _, o := range ops {
		st.must(st.await(o).Err)
	}
	if took := st.Now() - began; took > limit {
		st.Failf("%d transactions took %v", len(ops), took)
	}
}

// Concurrent transactions share log entries, whatever their nodes and shards. A lone one is not
// forwarded.
func TestBatchOfAllNodesAndShards(t *testing.T) {
	prove(t, fourShards, func(st *cluster) {
		h, tries := st.coordinator(), map[wire.TxnID]bool{}
		st.Drop = isSequence
		h.write(puts("a", "", "b", ""))
		st.Drop = func(l *sim.Message) bool {
			if l.Request != nil && l.Request.Prepare != nil {
				tries[l.Request.Prepare.Txn] = true
			}
			return false
		}
		ops := append(h.askAll(pairs(50, "a", "b")), st.node(2).askAll(pairs(50, "c", "d"))...)
		if st.succeedWithin(tick, ops); len(tries) > 4 {
			st.Failf("%d tries", len(tries))
		}
		st.Wait(tick)
		st.Drop = func(l *sim.Message) bool {
			if l.Request != nil && l.Request.Resolve != nil {
				st.Failf("shard %v is sent a part that it has confirmed", l.Request.Shard)
			}
			return false
		}
		st.Wait(3 * time.Second)
		st.agree()
	})
}

// A shard loses its quorum, before it has locked the keys of a batch or afterwards. The
// transactions that don't need it go on, and the others once it is back.
func TestBatchGoesOnWithoutShard(t *testing.T) {
	for _, locks := range []bool{false, true} {
		prove(t, fourShards, func(st *cluster) {
			h, down := st.sequencer(), !locks
			st.Drop = func(l *sim.Message) bool {
				if r := l.Response; r != nil && r.Prepared != nil && l.From == st.node(1).ID {
					down = true
				}
				return down && l.RaftOf(1) != nil
			}
			others, needing := h.askAll(pairs(10, "b", "c")), h.askAll(pairs(10, "a", "b/"))
			others = append(others, h.askAll(pairs(10, "c/", "d"))...)
			st.succeedWithin(2*time.Second, others) // its leader answers until it steps down
			for range 3 {
				others = h.askAll(pairs(10, "b", "c"))
				needing = append(needing, h.askAll(pairs(10, "a", "b"))...)
				st.succeedWithin(time.Second, others)
			}
			st.Drop = nil
			st.succeedWithin(4*time.Second, needing)
		})
	}
}

// A silent shard refuses at once whenever it is asked. Those that wait for it pause in between.
func TestRefusalsOfSilentShardTakeTime(t *testing.T) {
	prove(t, fourShards, func(st *cluster) {
		h, refusals := st.sequencer(), map[time.Duration]int{}
		st.Drop = func(l *sim.Message) bool {
			q := l.Request
			if q == nil || q.Shard != 1 {
				return false
			}
			if q.Resolve != nil {
				if refusals[st.Now()]++; refusals[st.Now()] > 100 {
					st.Failf("the sequencer spins")
				}
				st.Receive(&sim.Message{From: l.To, To: l.From, Message: wire.Message{
					Response: &wire.Response{ID: q.ID, Code: wire.CodeTooManyRequests},
				}})
			}
			return true
		}
		ops := h.askAll(pairs(5, "a", "b"))
		if st.Wait(2 * time.Second); len(refusals) < 10 {
			st.Failf("the shard was asked only at %v", refusals)
		}
		st.Drop = nil
		st.succeedWithin(2*time.Second, ops)
	})
}

// Keys stay locked for long. Only the transactions that name them wait.
func TestBatchSkipsStuckLocks(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		h := st.coordinator()
		st.Hold = isDecide
		holder := h.ask(puts("a", "first", "z", "first"))
		st.Settle()
		waits := h.ask(puts("a", "second", "y", "second"))
		st.succeedWithin(500*time.Millisecond, h.askAll(pairs(10, "b", "x")))
		st.succeedWithin(tick, st.node(1).askAll(pairs(10, "b", "x")))
		h.expect("y", "")
		st.Hold = nil
		st.succeedWithin(time.Second, []*op{holder, waits})
		h.expect("a", "second")
	})
}

// One transaction reads more than an answer holds. The others stay in their batch.
func TestBatchLeavesOutHugeRead(t *testing.T) {
	set := twoShards
	set.bounds = func(b *replica.Bounds) { b.AnswerBytesMax = 100_000 }
	prove(t, set, func(st *cluster) {
		h, huge := st.sequencer(), puts("z", "huge")
		for _, key := range []string{"c", "d", "e"} {
			h.put(key, strings.Repeat("v", 40_000))
			huge.Txn.Success = append(huge.Txn.Success, kv.Op{Range: gets(key).Range})
		}
		ops := h.contend(append(writesBoth(20), huge)...)
		tries := st.countDecisions()
		st.succeedWithin(time.Second, ops[:20])
		if err := st.await(ops[20]).Err; !errors.Is(err, kv.ErrTooLarge) || len(tries) > 3 {
			st.Failf("after %d tries: %v", len(tries), err)
		}
	})
}

// A shard's leader answers, but commits nothing, as when the disks of its followers hang.
func TestBatchGoesOnWithoutStalledShard(t *testing.T) {
	prove(t, fourShards, func(st *cluster) {
		h := st.sequencer()
		st.Drop = func(l *sim.Message) bool {
			return l.RaftOf(1) != nil && len(l.Raft.Msg.GetEntries()) > 0
		}
		others, needing := h.askAll(pairs(10, "b", "c")), h.askAll(pairs(10, "a", "b/"))
		st.succeedWithin(2*time.Second, others)
		st.succeedWithin(tick, h.askAll(pairs(10, "b", "c")))
		st.Drop = nil
		st.succeedWithin(2*time.Second, needing)
	})
}

// Transactions that wait for a shard without a quorum leave room for others at the sequencer.
func TestSequencerKeepsRoom(t *testing.T) {
	set := fourShards
	set.bounds = func(b *replica.Bounds) { b.QueueMax = 40 }
	prove(t, set, func(st *cluster) {
		h := st.sequencer()
		st.Drop = func(l *sim.Message) bool { return l.RaftOf(1) != nil }
		for range 30 {
			h.askAll(pairs(3, "a", "b"))
			st.Wait(100 * time.Millisecond)
		}
		st.succeedWithin(time.Second, h.askAll(pairs(5, "c", "d")))
	})
}

// Each batch asks for its locks before the last has released its own. A transaction of one shard
// that conflicts with all of them still gets its turn.
func TestBatchesLetBlockedWritePass(t *testing.T) {
	prove(t, fourShards, func(st *cluster) {
		h, wide := st.sequencer(), deletes("a")
		wide.Txn.Success[0].Delete.End = []byte("b")
		var blocked *op
		for i := 0; blocked == nil || blocked.reply == nil; i++ {
			h.ask(puts(fmt.Sprint("a", i), "", fmt.Sprint("b", i), ""))
			h.ask(puts(fmt.Sprint("c", i), "", fmt.Sprint("d", i), ""))
			switch st.Round(); i {
			case 50:
				blocked = h.ask(wide)
			case 200:
				st.Failf("the delete still waits")
			}
		}
		st.must(blocked.reply.Err)
	})
}
