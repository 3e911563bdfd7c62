package scenarios

import (
	"errors"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/sim"
)

// With several shards a follower answers reads itself: short ones if it has closed their
// revision, and long ones in any case.
func TestFollowerReadsAtClosedRevision(t *testing.T) {
	prove(t, many(2), func(st *cluster) {
		l := st.leader(2)
		follower := st.others(l)[0]
		st.Wait(time.Second) // until it knows that it has caught up
		st.Drop = func(m *sim.Message) bool {
			if m.Request != nil && m.Request.Range != nil && m.From != m.To {
				st.Failf("%v passes a read on to %v", m.From, m.To)
			}
			return false
		}
		l.put("z", "1")
		l.put("a", "1")
		list := gets("z")
		list.Range.End = nil
		if r := st.await(follower.ask(list)); value(r.Range) != "1" {
			st.Failf("a list has %q", value(r.Range))
		}
		l.put("z", "long")
		l.put("a", "2")
		if r := st.await(follower.ask(longGet("z"))); value(r.Range) != "long" {
			st.Failf("a get of a long value has %q", value(r.Range))
		}
		l.put("z", "2")
		st.Wait(300 * time.Millisecond)
		follower.expect("z", "2")
		st.Drop = nil
		l.put("z", "3")
		follower.expect("z", "3")
	})
}

// Once a compaction is answered, a read below its floor is refused, even on a node whose
// follower has not heard of the floor and still has the old versions.
func TestFollowerLeavesCompactedToLeader(t *testing.T) {
	prove(t, many(2), func(st *cluster) {
		l := st.leader(2)
		follower := st.others(l, st.leader(kv.SystemShard))[0]
		first := l.put("z", "1")
		floor := l.put("z", "2")
		st.Wait(time.Second) // until it knows that it has caught up
		st.Drop = func(m *sim.Message) bool {
			r := m.RaftOf(2)
			return r != nil && m.To == follower.ID && r.Msg.GetType() == raftpb.MsgApp
		}
		l.compact(floor)
		if follower.Replica(2).Compacted() == floor {
			st.Failf("%v has the floor already", follower.ID)
		}
		req := gets("z")
		req.Range.Revision = first
		if r := st.await(follower.ask(req)); r.Err == nil {
			st.Failf("a read below the floor tells %q", value(r.Range))
		} else if !errors.Is(r.Err, kv.ErrCompacted) {
			st.Failf("a read below the floor: %w", r.Err)
		}
		if got := follower.at("z", floor); got != "2" {
			st.Failf("a read at the floor tells %q", got)
		}
		st.agree()
	}, mutant.FollowerReadsCompacted)
}

// A follower that has not counted its keys yet leaves lists with a count to the leader, and is not
// offered the leadership.
func TestFollowerThatCounts(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		h := st.others(l)[0]
		l.put("a", "1")
		h.Flush()
		h.Kill()
		h.Start()
		counting := func(d time.Duration) {
			for range d / tick {
				h.Replica(1).Postpone()
				st.Wait(tick)
			}
		}
		counting(time.Second)
		passed := false
		st.Drop = func(m *sim.Message) bool {
			passed = passed || m.Request != nil && m.Request.Range != nil && m.To == l.ID
			return false
		}
		list := gets("a")
		list.Range.End = nil
		if st.await(h.ask(list)); passed {
			st.Failf("it passes on a list without a count")
		}
		list.Range.WantCount = true
		if r := st.await(h.ask(list)); !passed || r.Range.Count != 1 {
			st.Failf("passed on: %v; %+v", passed, r)
		}
		l.giveTo(h)
		if counting(time.Second); st.leader(1) != l {
			st.Failf("it leads already")
		}
		st.Until("it to lead", time.Second, func() bool { return st.leaderOf(1) == h })
	})
}

// A leader that stops hands over to the follower that has counted its keys.
func TestHandoverSparesFollowerThatCounts(t *testing.T) {
	for i := range 2 {
		prove(t, setting{}, func(st *cluster) {
			l := st.leader(1)
			counting, other := st.others(l)[i], st.others(l)[1-i]
			st.Drop = func(m *sim.Message) bool {
				if raft := m.RaftOf(1); raft != nil && m.From == counting.ID {
					raft.Counting = raft.Msg.GetType() == raftpb.MsgHeartbeatResp
				}
				return false
			}
			st.Wait(time.Second)
			l.Worker().Handover(l.Now())
			st.Until("it to lead", time.Second, func() bool { return st.leaderOf(1) == other })
		})
	}
}

// longGet is a get at a node whose last gets had long values.
func longGet(key string) worker.Request {
	req := gets(key)
	req.LongValues = true
	return req
}

// The leader's answers are late, as on a busy link. A follower waits long before it passes a list
// or a long value on: its answer would make the link busier.
func TestFollowerKeepsLongReadsOnASlowLink(t *testing.T) {
	list := gets("a")
	list.Range.End = nil
	t.Run("list", func(t *testing.T) { keepsOnASlowLink(t, list) })
	t.Run("get", func(t *testing.T) { keepsOnASlowLink(t, longGet("a")) })
}

func keepsOnASlowLink(t *testing.T, read worker.Request) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		h := st.others(l)[0]
		l.put("a", "1")
		st.Wait(time.Second) // until it knows that it has caught up
		var late []*sim.Message
		passed := 0
		st.Drop = func(m *sim.Message) bool {
			if m.Request != nil && m.Request.Range != nil && m.From != m.To {
				passed++
			}
			raft := m.RaftOf(1)
			if raft == nil || raft.Msg.GetType() != raftpb.MsgReadIndexResp {
				return false
			}
			late = append(late, m)
			return true
		}
		st.await(h.ask(read))
		if passed != 1 {
			st.Failf("without any answer it has passed on %d reads", passed)
		}
		st.Wait(2 * time.Second)
		late = nil
		op := h.ask(read)
		if st.Wait(400 * time.Millisecond); passed != 1 {
			st.Failf("it has passed the read on")
		}
		st.Drop = nil
		for _, m := range late {
			st.Receive(m)
		}
		if r := st.await(op); value(r.Range) != "1" {
			st.Failf("the read has %q", value(r.Range))
		}
	})
}

// A follower has the entries, but its disk is slow. It soon leaves a list to the leader.
func TestSlowFollowerPassesListsOn(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		h := st.others(l)[0]
		st.Wait(time.Second) // until it knows that it has caught up
		h.StallDisk(true)
		l.put("a", "1")
		list, began := gets("a"), st.Now()
		list.Range.End = nil
		if r := st.await(h.ask(list)); value(r.Range) != "1" || st.Now()-began > time.Second/4 {
			st.Failf("the list has %q after %v", value(r.Range), st.Now()-began)
		}
	})
}

// A follower has the read index, but its entries are late. It soon leaves a get to the leader.
func TestLaggingFollowerPassesGetsOn(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		h := st.others(l)[0]
		st.Wait(time.Second) // until it knows that it has caught up
		st.Drop = func(m *sim.Message) bool {
			r := m.RaftOf(1)
			return r != nil && m.To == h.ID && r.Msg.GetType() == raftpb.MsgApp
		}
		l.put("a", "1")
		began := st.Now()
		r := st.await(h.ask(longGet("a")))
		if value(r.Range) != "1" || st.Now()-began > time.Second/4 {
			st.Failf("the get has %q after %v", value(r.Range), st.Now()-began)
		}
		st.Drop = nil
	})
}

// An empty range asks for the revision alone, and needs no shard of keys for that.
func TestEmptyRangeNeedsOnlyOracle(t *testing.T) {
	prove(t, many(2), func(st *cluster) {
		l := st.leader(2)
		written := l.put("z", "1")
		st.Drop = func(m *sim.Message) bool { return m.Request != nil && m.Request.Range != nil }
		req := gets("a")
		req.Range.End = req.Range.Start
		for _, n := range st.others(st.leader(1)) {
			if r := st.await(n.ask(req)); r.Err != nil || r.Range.Revision != written {
				st.Failf("%v tells %+v, %v, want revision %v", n.ID, r.Range, r.Err, written)
			}
		}
		st.Drop = nil
	})
}

// The clocks of a leader and a follower stand still, while the other three elect a leader and
// write. The follower then asks its old leader for the commit index, which must ask a quorum.
func TestFollowerOfDeposedLeaderReadsNothingOld(t *testing.T) {
	prove(t, setting{nodes: 5, replicas: 5, mode: replica.ReadQuorum}, func(st *cluster) {
		old := st.leader(1)
		follower := st.others(old)[0]
		rest := st.others(old, follower)
		old.put("a", "old")
		st.Wait(time.Second) // until the follower knows that it has caught up
		for _, h := range []*node{old, follower} {
			h.StopClock(10 * time.Second)
			st.isolate(h, rest...)
		}
		st.Until("another leader", 10*time.Second, func() bool {
			return slices.ContainsFunc(rest, func(h *node) bool { return h.Replica(1).Leading() })
		})
		rest[0].put("a", "new")
		list := gets("a")
		list.Range.End = nil
		o := follower.ask(list)
		st.Settle()
		st.Heal()
		if r := st.await(o); r.Err != nil || value(r.Range) != "new" {
			st.Failf("the list has %q, %v", value(r.Range), r.Err)
		}
	})
}
