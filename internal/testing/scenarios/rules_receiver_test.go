package scenarios

import (
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/sim"
)

// The log is kept for the receiver of a snapshot, but only for a minute if it does not answer.
func TestSilentReceiverIsGivenUp(t *testing.T) {
	prove(t, setting{bounds: keepFew}, func(st *cluster) {
		l, h, index := st.receiverWithoutEntries()
		st.isolate(h)
		if l.putFor(55 * time.Second); !l.keepsLogAfter(index) {
			st.Failf("the log is dropped within a minute")
		}
		if l.putFor(10 * time.Second); l.keepsLogAfter(index) {
			st.Failf("the log is still kept")
		}
		st.agree()
	})
}

// A receiver that answers may take longer than that, but not while the log grows without bound.
func TestSlowReceiverIsGivenUp(t *testing.T) {
	prove(t, setting{bounds: keepFew}, func(st *cluster) {
		l, _, index := st.receiverWithoutEntries()
		if l.putFor(70 * time.Second); !l.keepsLogAfter(index) {
			st.Failf("the log is dropped although the receiver answers")
		}
		l.putLarge(20)
		if st.Wait(tick); l.keepsLogAfter(index) {
			st.Failf("the log is still kept, with %d bytes", l.Log().Group(1).Bytes())
		}
		st.agree()
	})
}

// receiverWithoutEntries has h get a snapshot of shard 1 at an index. It answers heartbeats,
// but the entries after the snapshot do not reach it.
func (st *cluster) receiverWithoutEntries() (l, h *node, index uint64) {
	h = st.node(3)
	st.leaveBehind(h, 8)
	st.HoldSnapshots = true
	st.Heal()
	st.AwaitSnapshot()
	l = st.leader(1)
	index = l.Replica(1).Applied().Index
	l.putLarge(10) // more than the log keeps for other followers
	st.Drop = func(m *sim.Message) bool {
		r := m.RaftOf(1)
		return r != nil && m.To == h.ID && r.Msg.GetType() == raftpb.MsgApp
	}
	for len(st.Snapshots) > 0 {
		st.Deliver(st.Snapshots[0])
	}
	st.Until("the snapshot to be installed", time.Second, func() bool {
		r := h.Replica(1)
		return r != nil && r.Applied().Index == index
	})
	return l, h, index
}

func (h *node) putLarge(times int) {
	for range times {
		h.put("a", strings.Repeat("v", 64<<10))
	}
}

// putFor puts a small value each second.
func (h *node) putFor(d time.Duration) {
	for range d / time.Second {
		h.put("a", "1")
		h.st.Wait(time.Second)
	}
}

// keepsLogAfter truncates the log of shard 1, and reports whether it still has the entry after
// an index.
func (h *node) keepsLogAfter(index uint64) bool {
	h.Flush()
	first, err := h.Log().Group(1).FirstIndex()
	h.st.must(err)
	return first <= index+1
}
