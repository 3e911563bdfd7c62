package scenarios

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/sim"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

// An isolated leader must not refuse a compaction because its revision is too high:
// another leader may have assigned it.
func TestCompactionByStaleLeader(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		old := st.leader(kv.SystemShard)
		st.isolate(old)
		st.Wait(600 * time.Millisecond) // its lease has expired
		if !old.Replica(kv.SystemShard).Leading() {
			st.Failf("%v has stepped down already", old.ID)
		}
		o := old.ask(compacts(50))
		st.Settle()
		if o.reply != nil {
			st.Failf("it answers %+v", o.reply)
		}
		st.Wait(3 * time.Second)
		if o.reply != nil && errors.Is(o.reply.Err, kv.ErrFutureRevision) {
			st.Failf("it refuses the revision: %v", o.reply.Err)
		}
		st.agree()
	})
}

// If the leader of the system shard dies with a compaction, and with it the leader of a
// data shard, the next leader completes the compaction.
func TestCompactionSurvivesLeader(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l, h := st.leader(kv.SystemShard), st.node(2)
		h.put("a", "1")
		last := h.put("a", "2")
		st.Drop = func(m *sim.Message) bool {
			return fromRaft(1, l)(m) && m.Raft.Msg.GetType() == raftpb.MsgApp
		}
		h.ask(compacts(last))
		st.Until("the floor of the system shard", 5*time.Second, func() bool {
			return h.Replica(kv.SystemShard).Compacted() == last
		})
		for _, o := range st.others(l) {
			if o.Replica(1).Compacted() == last {
				st.Failf("%v has the floor in the data shard already", o.ID)
			}
		}
		l.Crash()
		st.Drop = nil
		st.Wait(8 * time.Second)
		for _, o := range st.others(l) {
			for _, s := range st.Shards() {
				if floor := o.Replica(s.ID).Compacted(); floor != last {
					st.Failf("%v has the floor %v in %v, want %v", o.ID, floor, s.ID, last)
				}
			}
		}
		req := gets()
		req.Range.Revision = last - 1
		if r := st.await(h.ask(req)); !errors.Is(r.Err, kv.ErrCompacted) {
			st.Failf("a read below the floor: %+v", r)
		}
		st.agree()
	}, mutant.ForgetFloor)
}

// A compaction of many shards is answered before they have the floor. Reads below it are refused
// all the same, whichever node takes their revision, and the shards get the floor later.
func TestCompactionIsAnsweredEarly(t *testing.T) {
	suite.SkipIfQuick(t)
	const last = 260
	prove(t, many(last), func(st *cluster) {
		st.asleep()
		h := st.leader(kv.SystemShard)
		if st.leader(last) == h {
			st.transfer(last, st.others(h)[0])
		}
		st.Drop = func(m *sim.Message) bool {
			return m.Request != nil && m.Request.Compact != nil && m.Request.Shard == last
		}
		var floor kv.Revision
		for _, o := range st.nodes {
			for way := range readsOfZ(0) {
				floor = h.put("z", "1")
				h.compact(floor)
				req := readsOfZ(floor - 1)[way]
				if r := st.await(o.ask(req)); !errors.Is(r.Err, kv.ErrCompacted) {
					st.Failf("%v, read %d below the floor: %+v", o.ID, way, r)
				}
				if r := st.await(o.ask(readsOfZ(floor)[way])); r.Err != nil {
					st.Failf("%v, read %d at the floor: %v", o.ID, way, r.Err)
				}
			}
		}
		if got := st.leader(last).Replica(last).Compacted(); got != 0 {
			st.Failf("the shard has the floor %v already", got)
		}
		st.Drop = nil
		st.Until("all shards to have the floor", 30*time.Second, func() bool {
			return !slices.ContainsFunc(st.Shards(), func(s placement.Shard) bool {
				return h.Replica(s.ID).Compacted() != floor
			})
		})
		st.agree()
	})
}

// readsOfZ returns the different ways to read the key "z" at a revision.
func readsOfZ(rev kv.Revision) []worker.Request {
	read := kv.Op{Range: &kv.RangeRequest{Range: kv.PointRange([]byte("z")), Revision: rev}}
	with := func(other kv.Op) worker.Request {
		return worker.Request{Txn: &kv.TxnRequest{Success: []kv.Op{read, other}}}
	}
	return []worker.Request{
		{Range: read.Range},
		with(kv.Op{Range: gets("y").Range}), with(kv.Op{Range: gets("a").Range}),
		with(puts("y", "1").Txn.Success[0]), with(puts("a", "1").Txn.Success[0]),
	}
}

// A read in pages holds its revision in all of its shards, for as long as pages follow.
func TestHoldOutlastsCompaction(t *testing.T) {
	proveAlone(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		h := st.node(2)
		at := h.write(puts("a", "old", "b", "old", "z", "old"))
		page := func(start string, rev kv.Revision, hold bool) *worker.Reply {
			return st.await(h.ask(worker.Request{Range: &kv.RangeRequest{
				Range: kv.Range{Start: []byte(start)}, Limit: 1, Revision: rev, Hold: hold,
			}}))
		}
		page("a", 0, true)
		h.compact(h.write(puts("b", "new", "z", "new")))
		for _, key := range []string{"b", "b", "b", "z"} {
			st.Wait(4 * time.Second)
			if r := page(key, at, true); r.Err != nil || value(r.Range) != "old" {
				st.Failf("the page from %s: %+v", key, r)
			}
		}
		if r := page("z", at, false); !errors.Is(r.Err, kv.ErrCompacted) {
			st.Failf("without a hold: %+v", r)
		}
		st.Wait(12 * time.Second)
		if r := page("z", at, true); !errors.Is(r.Err, kv.ErrCompacted) {
			st.Failf("after the hold: %+v", r)
		}
		st.agree()
	})
}

// A bump keeps the history, outlasts its leader, and lets a watch begin that waited for it.
func TestBump(t *testing.T) {
	const far = 5_000_000_000
	proveAlone(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		l := st.leader(kv.SystemShard)
		h := st.others(l)[0]
		before := h.put("a", "1")
		w := h.watch(kv.Range{}, far+1)
		for _, to := range []kv.Revision{far, before} {
			r := st.await(h.ask(worker.Request{BumpTo: to}))
			if r.Err != nil || r.Txn.Revision != far {
				st.Failf("a bump to %v: %+v", to, r)
			}
		}
		l.Crash()
		st.Wait(5 * time.Second)
		after := h.put("a", "2")
		w.hears(after, after.String()+" a=2")
		if got := h.at("a", before) + h.at("a", far); got != "11" {
			st.Failf("the past reads as %s", got)
		}
		st.agree()
	})
}

// A bump that is repeated while the first is in flight takes no further revision. An import would
// otherwise write all later keys one revision too high.
func TestRepeatedBump(t *testing.T) {
	const to = 100
	prove(t, setting{}, func(st *cluster) {
		h := st.node(3)
		first, again := h.ask(worker.Request{BumpTo: to}), h.ask(worker.Request{BumpTo: to})
		st.must(st.await(first).Err)
		st.must(st.await(again).Err)
		if got := h.put("a", "1"); got != to+1 {
			st.Failf("the next write has %v", got)
		}
	})
}
