package scenarios

import (
	"errors"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// addTenant creates the first tenant on all nodes, and returns its leader.
func (st *cluster) addTenant() *node {
	st.Wait(2 * time.Second) // the nodes tell each other that they can have tenants
	s := placement.Shard{
		ID: kv.FirstTenant, Epoch: 1, Tenant: &placement.Tenant{
			Settings: placement.Settings{QuotaBytes: kv.TenantQuotaDefault},
		},
	}
	for _, h := range st.nodes {
		s.Nodes = append(s.Nodes, h.ID)
	}
	s.Tenant.Founders = placement.NewDescriptor(s).Replicas
	next := *st.node(1).Map()
	next.System.Epoch++
	next.System.LastTenant, next.Tenants = s.ID, []placement.Shard{s}
	st.node(1).ask(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}})
	st.Wait(time.Second)
	return st.leader(s.ID)
}

func (h *node) askTenant(req worker.Request) *op {
	req.Tenant = kv.FirstTenant
	return h.ask(req)
}

// inTenant makes a request that must succeed.
func (h *node) inTenant(req worker.Request) { h.st.must(h.st.await(h.askTenant(req)).Err) }

// A leader that does not know of its successor refuses no put by an alarm that is disarmed.
func TestDeposedTenantLeaderRefusesNothing(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		old := st.addTenant()
		next, alarm := st.others(old)[0], kv.Alarm{Node: old.ID, Kind: kv.AlarmNoSpace}
		old.inTenant(worker.Request{Alarm: &wire.Alarm{Op: wire.AlarmRaise, Alarm: alarm}})
		st.beginTransfer(kv.FirstTenant, next)
		st.Drop = func(m *sim.Message) bool { return m.To == old.ID }
		st.Settle()
		next.inTenant(worker.Request{Alarm: &wire.Alarm{Op: wire.AlarmClear, Alarm: alarm}})
		if !old.Replica(kv.FirstTenant).Leading() {
			st.Failf("%v knows that it is deposed", old.ID)
		}
		put := old.askTenant(puts("a", "1"))
		st.Settle()
		st.Drop = nil
		st.must(st.await(put).Err)
	})
}

// Of two deletes in parts, the second finds no keys. It has the tenant's revision nevertheless.
func TestEmptyClearHasTenantsRevision(t *testing.T) {
	set := setting{bounds: func(b *replica.Bounds) { b.ClearedKeysMax = 2 }}
	prove(t, set, func(st *cluster) {
		l := st.addTenant()
		l.inTenant(puts("a", "1", "b", "1", "c", "1", "d", "1"))
		all := worker.Request{Txn: &kv.TxnRequest{Success: []kv.Op{{Delete: &kv.DeleteRequest{}}}}}
		for _, o := range []*op{l.askTenant(all), l.askTenant(all)} {
			r := st.await(o)
			if st.must(r.Err); r.Txn.Revision != 3 {
				st.Failf("a delete has %v", r.Txn.Revision)
			}
		}
	})
}

// A lease ends on time although nothing else wakes its tenant.
func TestIdleTenantEndsLease(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.addTenant()
		l.inTenant(leaseRequest(wire.Lease{Op: wire.LeaseGrant, ID: 1, TTL: 100}))
		end, put := st.Now()+100*time.Second, puts("a", "1")
		put.Txn.Success[0].Put.Lease = 1
		l.inTenant(put)
		r := l.Replica(kv.FirstTenant)
		st.Until("an idle shard", time.Minute, r.Idling().On)
		st.Until("the end of the key", 2*time.Minute, func() bool { return r.LiveKeys() == 0 })
		if late := st.Now() - end; late < -tick || late > 10*tick {
			st.Failf("the key went %v after its time", late)
		}
	})
}

// While nodes can't check their callers, no lease expires, also under a new leader. Afterwards it
// has its time to live, and no more.
func TestTenantsLeaseOutlastsOutage(t *testing.T) {
	isDown := false
	set := setting{usersUnknownAt: func(now wire.Instant) wire.Instant {
		if isDown {
			return now
		}
		return 0
	}}
	prove(t, set, func(st *cluster) {
		l := st.addTenant()
		l.inTenant(worker.Request{Lease: &wire.Lease{Op: wire.LeaseGrant, ID: 7, TTL: 5}})
		isDown = true
		st.Wait(10 * time.Second)
		l.inTenant(puts("wakes", "the shard"))
		st.transfer(kv.FirstTenant, st.others(l)[0])
		st.Wait(10 * time.Second)
		isDown = false
		for _, want := range []error{nil, kv.ErrLeaseNotFound} {
			st.Wait(4 * time.Second)
			ask := worker.Request{Lease: &wire.Lease{Op: wire.LeaseTimeToLive, ID: 7}}
			if err := st.await(l.askTenant(ask)).Err; !errors.Is(err, want) {
				st.Failf("the lease has %v, not %v", err, want)
			}
		}
	})
}
