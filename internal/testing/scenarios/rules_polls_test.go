package scenarios

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// remote sends requests to nodes as another node would, without a worker, and collects
// the responses.
type remote struct {
	st        *cluster
	responses map[uint64]*wire.Response
	lastID    uint64
}

func newRemote(st *cluster) *remote {
	r := &remote{st: st, responses: map[uint64]*wire.Response{}}
	st.Drop = func(m *sim.Message) bool {
		if m.Response == nil || m.Response.ID == 0 || m.Response.ID > r.lastID {
			return false
		}
		r.responses[m.Response.ID] = m.Response
		return true
	}
	return r
}

// send delivers a request to a node, and runs everything that needs no time to pass.
func (r *remote) send(to *node, req wire.Request) uint64 {
	r.lastID++
	req.ID = r.lastID
	from := r.st.others(to)[1]
	r.st.Receive(&sim.Message{From: from.ID, To: to.ID, Message: wire.Message{Request: &req}})
	r.st.Settle()
	return req.ID
}

// allocate makes the oracle assign some revisions, which nobody uses, and returns the
// last.
func (r *remote) allocate() kv.Revision {
	id := r.send(r.st.leader(kv.SystemShard), wire.Request{Oracle: &wire.OracleRequest{Count: 5}})
	return r.responses[id].Oracle.Base + 4
}

// poll asks a node for the events of shard 1 up to a revision.
func (r *remote) poll(to *node, after, want kv.Revision) uint64 {
	return r.send(to, wire.Request{Shard: 1, PollEvents: &wire.PollEvents{
		Poller: 1, Keys: kv.Range{End: []byte("m")}, After: after, Want: want,
	}})
}

// A follower answers a poll as soon as the leader has closed the revision, which takes
// no log entry and no tick.
func TestFollowerHasLeaderClose(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		st.node(1).put("a", "1")
		r, commit := newRemote(st), st.node(1).Replica(1).Status().Commit
		for range 3 {
			last := r.allocate()
			for _, h := range st.nodes {
				resp := r.responses[r.poll(h, last-1, last)]
				if resp == nil || resp.EventBatch == nil || resp.EventBatch.UpTo < last {
					st.Failf("%v, polled for %v, answers %+v", h.ID, last, resp)
				}
			}
		}
		if now := st.node(1).Replica(1).Status().Commit; now != commit {
			st.Failf("the commit index was %d and is %d", commit, now)
		}
		st.agree()
	})
}

// If a follower has asked a leader to close a revision, and the leader is dead, the
// follower asks the next one.
func TestFollowerAsksNextLeader(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		r, h := newRemote(st), st.node(2)
		last := r.allocate()
		st.node(1).Crash()
		for i := range 3 {
			id := r.poll(h, 1, last)
			if i == 0 && r.responses[id] != nil {
				st.Failf("nobody can have closed %v: %+v", last, r.responses[id])
			}
			st.Wait(1200 * time.Millisecond)
			resp := r.responses[id]
			if resp == nil || resp.EventBatch == nil {
				st.Failf("the poll is answered with %+v", resp)
			}
			if resp.EventBatch.UpTo >= last {
				st.agree()
				return
			}
		}
		st.Failf("%v is not closed by the next leader", last)
	})
}
