package scenarios

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// manyLeases is several times as many as smallParts has in a part.
const manyLeases = 100

// grantMany grants the leases from 1 to manyLeases, and attaches a key above "m" to each.
func (st *cluster) grantMany() {
	for id := kv.LeaseID(1); id <= manyLeases; id++ {
		st.grant(id, 1000)
		st.node(1).write(attaches(id, fmt.Sprint("z", id)))
	}
}

// hasLeaseState reports whether the node's engine has a state of a lease in a shard.
func (h *node) hasLeaseState(shard kv.ShardID, id kv.LeaseID) bool {
	_, err := h.Engine().Get(keyspace.LeaseMetaKey(nil, shard, id))
	if !errors.Is(err, engine.ErrNotFound) {
		h.st.must(err)
	}
	return err == nil
}

// The states of leases are copied before the new shard begins, and follow what changes meanwhile.
func TestSplitCopiesLeasesInParts(t *testing.T) {
	prove(t, setting{bounds: smallParts}, func(st *cluster) {
		l, restarted := st.leader(1), st.node(3)
		st.grantMany()
		st.Wait(2 * time.Second) // the nodes tell each other that they can split shards
		next, err := l.Map().PlanSplit([]byte("m"))
		st.must(err)
		l.ask(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}})
		st.Until("the first copies", time.Second, func() bool { return l.hasLeaseState(2, 1) })
		if l.hasLeaseState(2, manyLeases) {
			st.Failf("all states are copied at once")
		}
		l.revoke(1)
		st.grant(manyLeases+1, 1000)
		l.write(attaches(manyLeases+1, "y"))
		restarted.Flush()
		restarted.Kill()
		restarted.Start()
		st.Wait(5 * time.Second)
		for _, h := range st.nodes {
			for id := kv.LeaseID(1); id <= manyLeases+1; id++ {
				if h.Replica(2) == nil || h.hasLeaseState(2, id) != (id > 1) {
					st.Failf("%v has no new shard, or the wrong state of lease %d in it", h.ID, id)
				}
			}
		}
		st.agree()
	})
}

// A new leader loads the leases in parts, up to the last.
func TestNewLeaderLoadsAllLeases(t *testing.T) {
	prove(t, setting{bounds: smallParts}, func(st *cluster) {
		st.grantMany()
		old := st.leader(kv.SystemShard)
		old.Crash()
		h := st.others(old)[0]
		h.keepAlive(manyLeases)
		h.revoke(manyLeases)
		h.expect(fmt.Sprint("z", manyLeases), "")
	})
}

// A follower has a lease in its cache, and learns of the end of it by a snapshot.
func TestSnapshotReplacesCachedLeases(t *testing.T) {
	bounds := func(b *replica.Bounds) {
		keepFew(b)
		b.Leases.StatesMax = 10
	}
	prove(t, setting{bounds: bounds}, func(st *cluster) {
		l, behind := st.leader(1), st.node(3)
		st.grant(7, 1000)
		l.write(attaches(7, "a"))
		st.Wait(time.Second)
		st.isolate(behind)
		l.revoke(7)
		st.Wait(time.Second)
		for range 20 {
			l.put("b", "1")
		}
		l.Flush()
		st.Wait(time.Second)
		st.Connect()
		st.agree()
		st.transfer(1, behind)
		if err := st.await(behind.ask(attaches(7, "a"))).Err; !errors.Is(err, kv.ErrLeaseNotFound) {
			st.Failf("a put with the revoked lease: %v", err)
		}
	})
}
