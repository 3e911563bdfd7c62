package scenarios

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/sim"
)

// A progress notification on request had a revision whose events had not been sent yet.
// Here the events of one shard have not left its leader, while another shard is already
// further.
func TestEtcd15220(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		late := st.leader(2)
		e := st.others(late)[0].watch(everything, 0)
		st.Hold = func(l *sim.Message) bool {
			r := l.RaftOf(2)
			return r != nil && r.Msg.GetType() == raftpb.MsgApp
		}
		o := late.ask(puts("z", "1"))
		st.Settle()
		first := st.leader(1).put("a", "1")
		e.ask()
		st.Wait(500 * time.Millisecond)
		st.Hold = nil
		z := st.await(o).Txn.Revision
		if z > first {
			st.Failf("z is to have a lower revision than a: %v, %v", z, first)
		}
		e.hears(first, fmt.Sprintf("%v z=1, %v a=1", z, first))
		st.Until("progress", 5*time.Second, func() bool { return len(e.progress) == 1 })
		st.agree()
	}, mutant.CloseInFlight, mutant.DeliverHalf)
}

// keepFew makes leaders truncate their logs early, so that an isolated node needs a
// snapshot.
func keepFew(b *replica.Bounds) { b.LogKeepEntries, b.LogKeepBytes = 2, 64<<10 }

// leaveBehind isolates a node, and writes so much without it that it needs snapshots.
func (st *cluster) leaveBehind(h *node, n int) (events []string) {
	st.isolate(h)
	st.Until("leaders elsewhere", 10*time.Second, func() bool {
		for _, s := range st.Shards() {
			if l := st.leaderOf(s.ID); l == nil || l == h {
				return false
			}
		}
		return true
	})
	st.Wait(2 * time.Second)
	for i := range n {
		v := fmt.Sprint(i)
		rev := st.others(h)[i%2].put("k", v)
		events = append(events, fmt.Sprintf("%v k=%s", rev, v))
	}
	for _, o := range st.others(h) {
		o.Flush()
	}
	return events
}

// A member that was isolated for long got a snapshot, and then sent its watches events
// again. Here a watch lives on such a node.
func TestEtcd15271(t *testing.T) {
	prove(t, setting{bounds: keepFew}, func(st *cluster) {
		h := st.node(3)
		e := h.watch(everything, 0)
		first := st.node(1).put("k", "x")
		events := []string{fmt.Sprintf("%v k=x", first)}
		e.hears(first, events[0])
		events = append(events, st.leaveBehind(h, 30)...)
		st.HoldSnapshots = true
		st.Heal()
		st.AwaitSnapshot()
		st.HoldSnapshots = false
		last := h.put("k", "y")
		events = append(events, fmt.Sprintf("%v k=y", last))
		e.hears(last, strings.Join(events, ", "))
		st.agree()
	}, mutant.SnapshotLate)
}

// The cached state of a transaction made events come twice. Here transactions with
// reads, deletions and nested ones meet watches on all nodes, and a node that replays
// its log.
func TestEtcd17247(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		var watchers []*watcher
		for _, h := range st.nodes {
			watchers = append(watchers, h.watch(everything, 0))
		}
		last := kv.Revision(0)
		var want []string
		for i := range 5 {
			req := puts("a", fmt.Sprint(i), "z", fmt.Sprint(i))
			req.Txn.Success = append(req.Txn.Success,
				kv.Op{Range: gets("a").Range},
				kv.Op{Txn: puts("b", fmt.Sprint(i), "y", fmt.Sprint(i)).Txn},
				kv.Op{Range: gets().Range})
			last = st.nodes[i%3].write(req)
			for _, key := range []string{"a", "z", "b", "y"} {
				want = append(want, fmt.Sprintf("%v %s=%d", last, key, i))
			}
		}
		for _, e := range watchers {
			e.hears(last, strings.Join(want, ", "))
		}
		h := st.node(3)
		h.Kill()
		h.Start()
		st.Until("its replicas", 10*time.Second, func() bool { return h.Serves() })
		h.watch(everything, 2).hears(last, strings.Join(want, ", "))
		st.agree()
	}, mutant.ApplyTwice)
}

// A watch whose stream was full lost new events. Here a receiver takes nothing for a
// while, with room for a few events, and must then get all of them.
func TestEtcd17529(t *testing.T) {
	small := func(b *watch.Bounds) {
		b.QueueBytesMax, b.AllBytesMax, b.BatchBytesMax = 400, 1200, 300
		b.RecentBytesMax, b.CatchUpsMax = 300, 1
	}
	prove(t, setting{splitAt: []string{"m"}, watches: small}, func(st *cluster) {
		h := st.node(3)
		slow, quick := h.watch(everything, 0), h.watch(everything, 0)
		slow.paused = true
		var want []string
		last := kv.Revision(0)
		for i := range 40 {
			key := string("az"[i%2])
			last = st.node(1).put(key, strings.Repeat("x", i))
			want = append(want, fmt.Sprintf("%v %s=%s", last, key, strings.Repeat("x", i)))
		}
		quick.hears(last, strings.Join(want, ", "))
		slow.paused = false
		slow.take()
		slow.hears(last, strings.Join(want, ", "))
		st.agree()
	}, mutant.ResumeLate)
}

// A watch that was to begin at a future revision got earlier events, and progress too,
// if its member restored a snapshot meanwhile. Here such a watch waits on such a node.
func TestEtcd20221(t *testing.T) {
	prove(t, setting{bounds: keepFew}, func(st *cluster) {
		h := st.node(3)
		first := st.node(1).put("k", "x")
		from := first + 32
		e := h.watch(everything, from)
		e.ask()
		st.Wait(time.Second)
		events := st.leaveBehind(h, 30)
		e.ask()
		st.Heal()
		st.Until("all nodes to be level", 20*time.Second, st.Healthy)
		e.ask()
		st.Wait(time.Second)
		if len(e.events) > 0 {
			st.Failf("the watch from %v was told %v", from, e)
		}
		for i := range 5 {
			v := fmt.Sprint("y", i)
			events = append(events, fmt.Sprintf("%v k=%s", h.put("k", v), v))
		}
		for fmt.Sprint(from) != strings.Fields(events[0])[0] {
			events = events[1:]
		}
		e.hears(from+kv.Revision(len(events))-1, strings.Join(events, ", "))
		st.agree()
	}, mutant.SnapshotLate)
}
