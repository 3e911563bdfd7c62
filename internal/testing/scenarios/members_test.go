package scenarios

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/sim"
)

// Any message for a replica created it, before it had any data, and it stood in the way
// of the real one, or voted (cockroach#7600, #40213, and others until 2025). Here a
// node that lost its directory gets all messages for its earlier replicas, and has no
// replica until a snapshot comes.
func TestCockroach7600(t *testing.T) {
	prove(t, setting{bounds: keepFew, splitAt: []string{"m"}}, func(st *cluster) {
		h := st.node(3)
		st.node(1).put("a", "1")
		st.node(1).put("z", "1")
		var stray []sim.Message
		st.Hold = func(l *sim.Message) bool { return l.To == h.ID && l.Raft != nil }
		st.node(1).put("a", "2")
		st.node(2).put("z", "2")
		st.Wait(2 * time.Second) // they campaign, too
		stray, st.Messages, st.Hold = st.Messages, nil, nil
		st.HoldSnapshots = true
		h.Wipe()
		h.Start()
		st.Until("it to be a replacement", 10*time.Second, func() bool { return h.Serves() })
		st.Messages = append(st.Messages, stray...)
		st.Wait(5 * time.Second)
		for _, s := range st.Shards() {
			if h.Replica(s.ID) != nil || len(h.pairs(s)) > 0 {
				st.Failf("%v has a replica of %v, and no snapshot has come", h.ID, s.ID)
			}
		}
		if len(st.Snapshots) == 0 {
			st.Failf("no snapshot is on its way")
		}
		st.agree()
	}, mutant.RejoinAsVoter)
}

// A voter that lost its log and came back under its name helped to elect a leader
// without entries that it had acknowledged. Here it is one of two nodes that have a
// write, and the other one's messages in the group are lost.
func TestRaftLostVoter(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		forgets, never := st.others(l)[0], st.others(l)[1]
		st.isolate(never)
		st.Wait(time.Second)
		l.put("a", "1")
		forgets.Wipe()
		st.Connect()
		st.Drop = func(x *sim.Message) bool {
			return x.Raft != nil && (x.From == l.ID || x.To == l.ID)
		}
		forgets.Start()
		st.Wait(10 * time.Second)
		for _, h := range []*node{forgets, never} {
			if h.Serves() {
				h.ask(gets("a"))
			}
		}
		st.Wait(6 * time.Second)
		st.Heal()
		st.Until("all nodes to be level", 60*time.Second, st.Healthy)
		st.nodes[0].expect("a", "1")
		st.agree()
	}, mutant.RejoinAsVoter)
}

// A change of members that raft refused went through the log as an empty entry, and its
// proposer waited forever (raft#80). Here a leader's proposals are lost with it while
// it replaces a directory, at one step after the other; the next leader must find out
// which steps remain.
func TestRaft80(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		h := st.node(3)
		for n := range 6 {
			st.node(1).put("a", fmt.Sprint(n))
			h.Wipe()
			h.Start()
			st.Wait(time.Duration(n) * 400 * time.Millisecond)
			l := st.leader(kv.SystemShard)
			st.Drop = func(x *sim.Message) bool {
				r := x.Raft
				return r != nil && x.From == l.ID && r.Msg.GetType() == raftpb.MsgApp
			}
			l.StallDisk(true)
			st.Wait(3 * time.Second)
			l.Crash()
			st.Drop = nil
			st.Wait(time.Second)
			l.Start()
			st.Until("all nodes to be level", 60*time.Second, st.Healthy)
		}
		st.agree()
	})
}

// The replacement of a lost replica meets the lost one (cockroach#21146). Here a
// directory comes back after the node was accepted with another one: the old
// directory's process has to stop, and its vote must not count.
func TestCockroach21146(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		h := st.node(3)
		st.node(1).put("a", "1")
		h.Flush()
		h.Kill()
		old := h.Directory()
		h.Wipe()
		h.Start()
		st.Until("all nodes to be level", 60*time.Second, st.Healthy)
		h.Kill()
		newer := h.Directory()
		st.node(1).put("a", "2")
		h.SetDirectory(old)
		h.Start()
		for range 40 {
			if h.Serves() {
				for _, s := range st.Shards() {
					h.Replica(s.ID).Campaign()
				}
			}
			st.Wait(tick)
		}
		if h.Runs() {
			st.Failf("the old directory's process still runs")
		}
		h.SetDirectory(newer)
		st.agree()
	}, mutant.RejoinAsVoter)
}
