package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// What a version counts against a quota beside its key and value, in bytes.
const versionOverheadMin, versionOverheadMax = 10, 28

// needsSpace reports whether the alarm NOSPACE refuses an operation.
func (o *Op) needsSpace() bool {
	return o.Txn != nil && o.Txn.Puts() || o.Lease != nil && o.Lease.Request.Op == wire.LeaseGrant
}

// addQuotaAlarms adds that any leader may raise NOSPACE, from the first operation on that may
// exceed the quota.
func (c *checker) addQuotaAlarms(changes map[kv.Alarm][]alarmChange) {
	if c.history.QuotaBytes == 0 {
		return
	}
	first := slices.IndexFunc(c.history.Ops, c.mayExceedQuota)
	if first < 0 {
		return
	}
	const nodesMax = 16
	pending := &Op{Span: Span{Begin: c.history.Ops[first].Begin}}
	for id := range kv.NodeID(nodesMax) {
		a := kv.Alarm{Node: id + 1, Kind: kv.AlarmNoSpace}
		changes[a] = append(changes[a], alarmChange{pending, true})
	}
}

func (c *checker) mayExceedQuota(op *Op) bool {
	if !op.needsSpace() {
		return false
	}
	bytes, upTo := 0, c.ceiling(op)
	if op.Txn != nil {
		bytes = op.Txn.Size()
	}
	for _, o := range c.history.Ops {
		if o.Lease != nil && o.needsSpace() {
			bytes += replica.LeaseBytes
		}
	}
	for _, commit := range c.history.Commits {
		if commit.Revision > upTo && op.Outcome() != Unknown {
			break
		}
		for _, w := range commit.Writes {
			bytes += len(w.Key) + len(w.Value) + versionOverheadMax
		}
	}
	return int64(bytes) > c.history.QuotaBytes
}

// checkSpace checks that a tenant refuses puts and grants while it has NOSPACE, and only then.
func checkSpace(op *Op, changes map[kv.Alarm][]alarmChange) error {
	refused, mayRefuse := errors.Is(op.Err, kv.ErrNoSpace), false
	for a, list := range changes {
		switch {
		case a.Kind != kv.AlarmNoSpace || !op.needsSpace():
		case refused:
			mayRefuse = mayRefuse || could(op, true, list)
		case op.Outcome() == Done && !could(op, false, list):
			return errors.New("it succeeded despite NOSPACE")
		}
	}
	if refused && !mayRefuse {
		return errors.New("it was refused without NOSPACE")
	}
	return nil
}

// exceedQuota checks that a put beyond a small quota raises NOSPACE. Then it raises the quota, and
// clears the tenant's alarms, so that the last requests must succeed.
func (c *tenant) exceedQuota() error {
	if !c.id.IsTenant() || c.load.Alarmers == 0 {
		return nil
	}
	q := &questions{c: c}
	if q.clearAlarms(); c.history.QuotaBytes == 0 {
		return nil
	}
	c.runUntil("equal replicas", 20*time.Second, c.settled)
	least, _ := c.sizeOn(c.nodes[c.leader(c.id).Leader()])
	op := single(put(c.keys.all[0], "%*s", max(0, c.history.QuotaBytes-least), "last"))
	if q.ask(op); !c.excused(op) && (!errors.Is(op.Err, kv.ErrNoSpace) || !q.clearAlarms()) {
		return fmt.Errorf("no alarm at %d of %d bytes: %v", least, c.history.QuotaBytes, op)
	}
	c.mapChanges.changeMap("a higher quota",
		func(*placement.Map) bool { return !slices.ContainsFunc(c.order, c.hasFirstQuota) },
		func(m *placement.Map, _ *placement.Reports) (placement.Map, error) {
			next := nextMap(m)
			s := next.Shard(c.id)
			s.Tenant = new(*s.Tenant)
			return next, s.Tenant.SetQuota(0)
		})
	q.clearAlarms()
	return nil
}

func (c *tenant) hasFirstQuota(id kv.NodeID) bool {
	if n := c.nodes[id]; n.serves() {
		s := n.shards.Map().Shard(c.id)
		return s != nil && s.Tenant.QuotaBytes == c.history.QuotaBytes
	}
	return false
}

// clearAlarms clears all alarms, and reports whether there were any.
func (q *questions) clearAlarms() (cleared bool) {
	for {
		list := alarmRequest(wire.AlarmList, kv.Alarm{})
		if q.ask(list); list.Err != nil {
			q.c.failf("all is well, but %v", list)
		}
		if len(list.Alarm.Response.Raised) == 0 {
			return cleared
		}
		q.ask(alarmRequest(wire.AlarmClear, list.Alarm.Response.Raised[0]))
		cleared = true
	}
}

// sizeOn returns bounds on the size of the tenant's versions on a node.
func (c *tenant) sizeOn(n *node) (least, most int64) {
	for _, v := range c.versionsIn(c.engineOn(n), kv.Range{}) {
		bytes := int64(len(v.Key) + len(v.Value))
		least, most = least+bytes+versionOverheadMin, most+bytes+versionOverheadMax
	}
	return least, most
}

func (c *tenant) isMeasuring() bool {
	return c.id.IsTenant() && slices.ContainsFunc(c.replicas(c.id), func(r *replica.Replica) bool {
		return r.TenantState().Measuring
	})
}

// checkSize checks the size that each replica of a tenant reports.
func (c *tenant) checkSize() error {
	if !c.id.IsTenant() || c.isRemoved() {
		return nil
	}
	least, most := c.sizeOn(c.nodes[c.shards.Shard(c.id).Nodes[0]])
	for _, r := range c.replicas(c.id) {
		got := r.TenantState().Bytes
		if r.Leading() {
			visit := func(kv.LeaseID, *keyspace.LeaseRecord) { got -= replica.LeaseBytes }
			if err := r.LeaseRecords().Visit(visit); err != nil {
				return err
			}
		}
		if got < least || got > most {
			return fmt.Errorf("replica %d reports %d bytes, not %d to %d", r.ID(), got, least, most)
		}
	}
	return nil
}
