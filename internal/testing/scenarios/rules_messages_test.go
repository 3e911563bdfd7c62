package scenarios

import (
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// messagesUntil counts the rounds of messages until a request is answered: in each
// round, all messages of the round before arrive.
func (st *cluster) messagesUntil(o *op) int {
	st.Work()
	n := 0
	for ; o.reply == nil; n++ {
		if n > 100 {
			st.Failf("request %d is not answered", o.ID)
		}
		for range len(st.Messages) {
			st.Step()
		}
	}
	return n
}

// sixShards is a cluster where each node leads two shards: node 1 the shards of a and
// d, and the oracle, node 2 those of b and e, node 3 those of c and f.
var sixShards = setting{splitAt: []string{"b", "c", "d", "e", "f"}}

// putsEach returns a transaction that puts several keys of one letter each.
func putsEach(keys string) worker.Request {
	var pairs []string
	for key := range strings.SplitSeq(keys, "") {
		pairs = append(pairs, key, "v")
	}
	return puts(pairs...)
}

// Two messages that follow one another are a round trip. A write to one shard takes one
// to the shard's leader, one to the oracle, and one from the leader to its followers. A
// transaction over shards takes three from its coordinator (prepare, revision, decide);
// the first and the last contain one within each shard.
func TestRoundTripsOfTransaction(t *testing.T) {
	prove(t, sixShards, func(st *cluster) {
		st.Wait(time.Second) // leaders then have leases, and need no messages for reads
		for _, test := range []struct {
			name string
			node kv.NodeID
			keys string
			want int
		}{
			{"a put, where its shard and the oracle are led", 1, "a", 2},
			{"a put, led elsewhere, as is the oracle", 2, "c", 6},
			{"two shards, both led here, and the oracle", 1, "ad", 4},
			{"two shards, both led here", 2, "be", 6},
			{"two shards, one led here, and the oracle", 1, "ab", 6},
			{"two shards, one led here", 2, "bc", 8},
			{"two shards, led elsewhere, as is the oracle", 2, "ac", 10},
		} {
			got := st.messagesUntil(st.node(test.node).ask(putsEach(test.keys)))
			if got != test.want {
				st.Failf("%s: %d messages follow one another, want %d", test.name, got, test.want)
			}
			st.Settle()
		}
		st.agree()
	})
}

// TestLogEntriesOfTransaction counts the entries that transactions leave in the logs.
func TestLogEntriesOfTransaction(t *testing.T) {
	prove(t, sixShards, func(st *cluster) {
		h := st.node(1)
		entries := func() (n uint64) {
			for _, s := range h.Worker().Replicas().Status() {
				n += s.Applied
			}
			return n
		}
		for keys, want := range map[string]uint64{"a": 1, "ad": 4, "abc": 6} {
			before := entries()
			h.write(putsEach(keys))
			st.Wait(time.Second)
			if got := entries() - before; got != want {
				st.Failf("keys %s: %d entries, want %d", keys, got, want)
			}
		}
		st.agree()
	})
}

// A leader that has lost acknowledgements offers a snapshot that its follower does not
// need. The follower answers with its index, or it would be offered snapshots forever.
func TestDeclinedSnapshot(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		st.node(1).put("a", "1")
		st.Wait(100 * time.Millisecond)
		h := st.node(3)
		last := h.Replica(1).Applied().Index
		var told []uint64
		st.Drop = func(m *sim.Message) bool {
			if r := m.RaftOf(1); r != nil && m.From == h.ID &&
				r.Msg.GetType() == raftpb.MsgAppResp {
				told = append(told, r.Msg.GetIndex())
			}
			return false
		}
		for index := last; index > last-2; index-- {
			told = nil
			if err := h.Worker().Snapshots().Offer(h.Now(), offers(h, index)); err == nil {
				st.Failf("a snapshot at %d is accepted, %d is applied", index, last)
			}
			st.Wait(tick)
			if !slices.Equal(told, []uint64{last}) {
				st.Failf("offered %d, it answers %v, want %d", index, told, last)
			}
		}
		if now := h.Replica(1).Applied().Index; now != last {
			st.Failf("%d was applied, and now is %d", last, now)
		}
		st.agree()
	})
}

// offers returns a snapshot of shard 1 that node 1, its leader, offers to a node.
func offers(to *node, index uint64) *wire.SnapshotHeader {
	r := to.Replica(1)
	desc := r.Descriptor()
	id := func(node kv.NodeID) *uint64 {
		on, _ := desc.On(node)
		return new(uint64(on.ID))
	}
	return &wire.SnapshotHeader{
		Shard: 1, Descriptor: desc.Encode(),
		Msg: &raftpb.Message{
			Type: raftpb.MsgSnap.Enum(), From: id(1), To: id(to.ID), Term: new(r.Term()),
			Snapshot: &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
				Index: new(index), Term: new(r.Term()),
			}},
		},
	}
}

// A follower that was the leader forwards a read. Like the message about a replica's
// removal, it has no term, and the ID of the replica that it is for.
func TestForwardedReadRemovesNothing(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(kv.SystemShard)
		for _, h := range st.others(l) {
			r := h.Replica(kv.SystemShard)
			st.Receive(&sim.Message{From: l.ID, To: h.ID, Message: wire.Message{Raft: &wire.Raft{
				Shard: kv.SystemShard, Msg: &raftpb.Message{
					Type: raftpb.MsgReadIndex.Enum(), To: new(uint64(r.ID())),
					From:    new(uint64(l.Replica(kv.SystemShard).ID())),
					Entries: []*raftpb.Entry{{Data: make([]byte, 8)}},
				},
			}}})
			st.Settle()
			if h.Replica(kv.SystemShard) != r {
				st.Failf("%v has deleted its replica", h.ID)
			}
		}
		st.agree()
	})
}

// Alarms outlast the leader that stored them, and restarts of all nodes.
func TestAlarmsOutlastLeaders(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		full := func(node kv.NodeID) kv.Alarm {
			return kv.Alarm{Node: node, Kind: kv.AlarmNoSpace}
		}
		// know fails unless some nodes know exactly these alarms, without asking
		// others.
		know := func(nodes []*node, want ...kv.Alarm) {
			st.Wait(time.Second)
			for _, h := range nodes {
				if got := h.Worker().SystemState().Alarms; !slices.Equal(got, want) {
					st.Failf("%v knows of the alarms %v, want %v", h.ID, got, want)
				}
			}
		}
		first := st.leader(kv.SystemShard)
		first.alarms(wire.AlarmRaise, full(7))
		know(st.nodes, full(7))
		first.Crash()
		st.Wait(3 * time.Second)
		second := st.leader(kv.SystemShard)
		second.alarms(wire.AlarmRaise, full(8))
		know(st.others(first), full(7), full(8))
		second.alarms(wire.AlarmClear, full(7))
		first.Start()
		st.Wait(3 * time.Second)
		know(st.nodes, full(8))
		for _, h := range st.nodes {
			h.Kill()
			h.Start()
		}
		st.Wait(time.Second)
		know(st.nodes, full(8))
		st.agree()
	})
}
