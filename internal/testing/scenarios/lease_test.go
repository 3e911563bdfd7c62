package scenarios

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/sim"
)

// attach grants a lease, and attaches keys of both shards to it.
func (st *cluster) attach(id kv.LeaseID, seconds int64) {
	_, err := st.node(2).lease(wire.Lease{Op: wire.LeaseGrant, ID: id, TTL: seconds})
	st.must(err)
	for _, key := range []string{"a", "z"} {
		req := puts(key, "hung")
		req.Txn.Success[0].Put.Lease = id
		st.node(2).write(req)
	}
}

// keepAlive renews a lease, like a client that retries without an answer.
func (h *node) keepAlive(id kv.LeaseID) {
	for try := 0; ; try++ {
		_, err := h.lease(wire.Lease{Op: wire.LeaseKeepAlive, ID: id})
		switch {
		case err == nil:
			return
		case errors.Is(err, kv.ErrLeaseNotFound) || try == 5:
			h.st.Failf("a keep-alive on %v: %w", h.ID, err)
		}
	}
}

// A leader that was stuck, and had been replaced, continued to revoke leases: by its
// own clock nobody had renewed them (etcd#15247, #12528). Here the leader is stopped,
// does not hear of the next term for a while after it continues, and the clients renew
// elsewhere.
func TestEtcd15247(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		st.attach(7, 4)
		old := st.leader(kv.SystemShard)
		h := st.others(old)[1]
		old.Pause()
		for range 12 {
			h.keepAlive(7)
			st.Wait(time.Second)
		}
		st.Hold = func(l *sim.Message) bool {
			r := l.RaftOf(kv.SystemShard)
			return r != nil && l.To == old.ID && r.Msg.GetType() != raftpb.MsgHeartbeatResp
		}
		old.Resume()
		for range 3 {
			h.keepAlive(7)
			st.Wait(time.Second)
		}
		st.Hold = nil
		for _, key := range []string{"a", "z"} {
			h.expect(key, "hung")
		}
		h.keepAlive(7)
		st.agree()
	})
}

// Each new leader gave every lease its full time again, so that with frequent elections
// no lease ever ended (etcd#9888, #9395). Renewed leases must not end early, either.
// Here leaders die every two seconds, including the one that answered the last renewal.
func TestEtcd9888(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		st.attach(7, 12)
		st.Wait(3 * time.Second)
		st.leader(kv.SystemShard).keepAlive(7)
		begin, ended := st.Now(), time.Duration(0)
		for i := 0; ended == 0; i++ {
			l := st.leader(kv.SystemShard)
			l.Crash()
			st.Until("the next leader", 10*time.Second, func() bool {
				return st.leaderOf(kv.SystemShard) != nil && st.leaderOf(1) != nil &&
					st.leaderOf(2) != nil
			})
			h := st.leader(kv.SystemShard)
			l.Start()
			for range 10 {
				st.Wait(200 * time.Millisecond)
				r := st.await(h.ask(gets("a")))
				if ended == 0 && r.Err == nil && value(r.Range) == "" {
					ended = time.Duration(st.Now() - begin)
				}
			}
			if i > 12 {
				st.Failf("the lease of 12 s is there after %v", time.Duration(st.Now()-begin))
			}
		}
		if ended < 12*time.Second {
			st.Failf("the lease of 12 s ends %v after it was renewed", ended)
		}
		st.agree()
	}, mutant.ExpireEarly)
}

// Keys with a time to live were lost in an election, because the next leader did not
// know their last renewal (etcd#2660, #2508). Here the leader's log entries about the
// renewal get lost, and then the leader dies.
func TestEtcd2660(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		st.attach(7, 4)
		st.Wait(3500 * time.Millisecond)
		l := st.leader(kv.SystemShard)
		st.Drop = func(x *sim.Message) bool {
			r := x.RaftOf(kv.SystemShard)
			return r != nil && x.From == l.ID && r.Msg.GetType() == raftpb.MsgApp
		}
		renewed := l.ask(leaseRequest(wire.Lease{Op: wire.LeaseKeepAlive, ID: 7}))
		st.Wait(100 * time.Millisecond)
		answered := renewed.reply != nil && renewed.reply.Err == nil
		at := st.Now()
		l.Crash()
		st.Drop = nil
		h := st.others(l)[0]
		for time.Duration(st.Now()-at) < 3900*time.Millisecond {
			r := st.await(h.ask(gets("a")))
			if answered && r.Err == nil && value(r.Range) == "" {
				st.Failf("it ends %v after it was renewed", time.Duration(st.Now()-at))
			}
			st.Wait(tick)
		}
		st.agree()
	}, mutant.RenewUnlogged)
}

// If keys are in several shards, a key can be attached to a lease after its shard was
// asked for the keys to delete, and then stays forever. Here such puts come at every
// step of a revocation.
func TestPutRacesRevoke(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		for n := range 30 {
			id := kv.LeaseID(100 + n)
			st.attach(id, 600)
			revoked := st.node(1).ask(leaseRequest(wire.Lease{Op: wire.LeaseRevoke, ID: id}))
			for range n {
				st.Round()
			}
			late := puts("late", fmt.Sprint(n))
			late.Txn.Success[0].Put.Lease = id
			o := st.node(3).ask(late)
			st.await(o)
			if r := st.await(revoked); r.Err != nil {
				st.Failf("the revocation: %w", r.Err)
			}
			st.Wait(time.Second)
			for _, key := range []string{"a", "z", "late"} {
				if got := st.node(1).get(key); got != "" {
					st.Failf("%s is %q: its lease is gone, and the put ended with %v", key, got,
						o.reply.Err)
				}
			}
		}
		st.agree()
	}, mutant.EndUnclosed)
}
