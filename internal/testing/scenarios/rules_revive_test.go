package scenarios

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/sim"
)

// revive makes the copies on a stopped node the only voters of some shards. It is the part of
// `miruvor recover --lost` that is in the core. Package node has the rest, and tests it.
func (h *node) revive(shards ...kv.ShardID) {
	log, err := raftlog.Open(raftlog.Options{
		FS: h.FS(), Dir: sim.LogDir, Logger: slog.New(slog.DiscardHandler),
	})
	h.st.must(err)
	e := h.Engine()
	known, err := placement.LoadMap(e)
	h.st.must(err)
	b := e.NewBatch()
	for _, shard := range shards {
		h.st.must(replica.Revive(b, e, log, shard, h.ID, &known))
	}
	h.st.must(errors.Join(b.Commit(), e.Flush(), log.Close()))
}

// outlive ends all nodes, when h has the write z=2 in its log and does not know that it is
// committed.
func (st *cluster) outlive(h *node) {
	l := st.leader(2)
	l.put("a", "1")
	l.put("z", "1")
	st.Wait(time.Second)
	known := h.Replica(2).Status().Commit
	st.Drop = func(m *sim.Message) bool {
		r := m.RaftOf(2)
		return r != nil && m.To == h.ID && r.Msg.GetCommit() > known
	}
	l.put("z", "2")
	if commit := h.Replica(2).Status().Commit; commit != known {
		st.Failf("%v knows that %d is committed", h.ID, commit)
	}
	for _, n := range st.nodes {
		n.Crash()
	}
	st.Heal()
}

// A revived copy commits its whole log, at whichever step of that the power fails. Its shards
// then get new replicas: on an empty node, and on one that comes back with its old copies.
func TestRevivedCopySurvivesCrashes(t *testing.T) {
	suite.SkipIfQuick(t)
	for step, more := 1, true; more; step++ {
		more = false
		t.Run(fmt.Sprint("step ", step), func(t *testing.T) {
			prove(t, many(2), func(st *cluster) {
				h := st.others(st.leader(2))[0]
				st.outlive(h)
				st.others(h)[0].Wipe()
				h.revive(0, 1, 2)

				h.Start()
				h.CrashAfter(step)
				o := h.ask(puts("b", "1", "y", "1"))
				st.Until("a crash or an answer", 10*time.Second, func() bool {
					return !h.Runs() || o.reply != nil
				})
				more = o.reply == nil
				h.Crash()
				h.Start()
				st.Until("a leader", 10*time.Second, func() bool { return st.leaderOf(2) == h })
				h.expect("a", "1")
				h.expect("z", "2")
				h.expect("b", h.get("y"))
				if o.reply != nil {
					st.must(o.reply.Err)
					h.expect("b", "1")
				}
				h.put("z", "3")
				st.agree()
			})
		})
	}
}

// One shard is revived, and the others go on with their majority. The copy that was not chosen
// runs from the start, and is replaced.
func TestOneShardIsRevived(t *testing.T) {
	prove(t, many(2), func(st *cluster) {
		l := st.leader(2)
		h, lost := st.others(l)[0], st.others(l)[1]
		kept, old := l.Replica(1).Status().Replica, l.Replica(2).Status().Replica
		st.outlive(h)
		lost.Wipe()
		h.revive(2)

		l.Start()
		h.Start()
		st.Until("a leader", 10*time.Second, func() bool { return st.leaderOf(2) == h })
		l.expect("z", "2")
		o := l.ask(puts("a", "2", "z", "3"))
		st.Until("an answer", 10*time.Second, func() bool { return o.reply != nil })
		st.must(o.reply.Err)
		st.agree()
		lost.expect("a", "2")
		lost.expect("z", "3")
		one, two := l.Replica(1).Status().Replica, l.Replica(2).Status().Replica
		if one != kept || two == old {
			st.Failf("%v has the replicas %d and %d, and had %d and %d", l.ID, one, two, kept, old)
		}
	})
}

// A revived copy ends a split that it has only prepared: the map with the plan may be lost.
func TestRevivedCopyEndsUnplannedSplit(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		h := st.node(3)
		st.Wait(2 * time.Second) // the nodes tell each other that they can split shards
		st.Drop = func(m *sim.Message) bool {
			r := m.RaftOf(1)
			divides := r != nil && slices.ContainsFunc(r.Msg.GetEntries(), isDivide)
			return m.To == h.ID && (divides || m.RaftOf(0) != nil)
		}
		st.split("m")
		if h.Replica(1).Descriptor().Split == nil {
			st.Failf("%v does not prepare the split", h.ID)
		}
		for _, n := range st.nodes {
			n.Kill()
		}
		st.Heal()
		h.revive(0, 1)
		h.Start()
		st.Wait(5 * time.Second)
		if h.put("z", "1"); h.Replica(1).Splits().IsUnderWay() {
			st.Failf("the split goes on")
		}
	})
}
