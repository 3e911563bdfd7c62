package replica

import (
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Found writes the first state of a tenant's replica, unless the engine has or had one. It reports
// whether it did. The state must be durable before the replica is opened.
func Found(e engine.Engine, desc placement.Descriptor) (bool, error) {
	if had, err := hasHad(e, desc.Shard); had || err != nil {
		return false, err
	}
	b := e.NewBatch()
	if err := Bootstrap(b, desc); err != nil {
		return false, errors.Join(err, b.Close())
	}
	return true, b.Commit()
}

// SetQuota sets the quota of a tenant. Nodes enforce that of the default tenant.
func (a *Alarms) SetQuota(bytes int64) {
	if a.quotaBytes != 0 && bytes != a.quotaBytes {
		a.isQuotaRaised = bytes > a.quotaBytes && a.IsFull()
	}
	a.quotaBytes = bytes
}

// mustDisarm reports whether this leader should clear NOSPACE, as a higher quota has made room.
func (a *Alarms) mustDisarm() bool {
	return a.isQuotaRaised && a.role.leader && a.IsFull() && a.usedBytes() < a.quotaBytes
}

func (a *Alarms) pending() bool { return a.entryWaits.pending() || a.mustDisarm() }

func (a *Alarms) tick(now wire.Instant, out *Output) {
	a.entryWaits.tick(now, out)
	if a.mustDisarm() && a.canServe() && len(a.waiting) == 0 {
		alarm := a.applied.Raised[slices.IndexFunc(a.applied.Raised, isNoSpace)]
		a.submit(now, Origin{}, &wire.Alarm{Op: wire.AlarmClear, Alarm: alarm}, out)
	}
}

func isNoSpace(a kv.Alarm) bool { return a.Kind == kv.AlarmNoSpace }

// LeaseBytes is what a lease counts against a tenant's quota, as in etcd.
const LeaseBytes = 64

// SetLeases sets the number of a tenant's leases, which only its leader knows.
func (a *Alarms) SetLeases(count int) { a.leases = count }

func (a *Alarms) usedBytes() int64 { return a.size.Bytes() + int64(a.leases)*LeaseBytes }

// IsFull reports whether the shard is a tenant's, and has the alarm NOSPACE.
func (a *Alarms) IsFull() bool {
	return a.cfg.Shard.IsTenant() && slices.ContainsFunc(a.applied.Raised, isNoSpace)
}

// Refuse answers a write that needs so many bytes if a tenant has no room for it, and reports
// whether it did. Beyond the quota the leader first raises the alarm, so that a client which is
// refused finds that.
func (a *Alarms) Refuse(now wire.Instant, from Origin, bytes int, out *Output) bool {
	switch {
	case !a.cfg.Shard.IsTenant():
		return false
	case !a.canServe(): // its log may have a change of the alarm that is not applied yet
	case a.mustDisarm():
	case a.IsFull():
		refusal := &wire.Response{Code: wire.CodeNoSpace, Text: "the tenant has reached its " +
			"quota. Have the quota raised. Or delete keys and compact, or revoke leases, and " +
			"then disarm the alarm"}
		a.reads.confirm(now, from, refusal, out)
		return true
	case a.quotaBytes == 0 || a.usedBytes()+int64(bytes) <= a.quotaBytes:
		return false
	case a.compaction.freesSoon():
		a.compaction.sweep.awaited = true
	case len(a.waiting) == 0:
		alarm := kv.Alarm{Node: a.cfg.Node, Kind: kv.AlarmNoSpace}
		a.submit(now, Origin{}, &wire.Alarm{Op: wire.AlarmRaise, Alarm: alarm}, out)
	}
	a.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
	return true
}

// submitTxn queues a transaction, unless a tenant has no room for it.
func (r *Replica) submitTxn(now wire.Instant, from Origin, req *kv.TxnRequest, out *Output) {
	if !r.cfg.Shard.IsTenant() || !req.Puts() || !r.alarms.Refuse(now, from, req.Size(), out) {
		r.queue.submit(now, from, req, out)
	}
}

// invalidateSize has a tenant's size measured again.
func (g *group) invalidateSize() {
	if g.cfg.Shard.IsTenant() {
		g.size.Invalidate()
	}
}

// measureSize measures a part of the versions, and reports whether there was anything to do.
func (g *group) measureSize() bool {
	if !g.size.IsMeasuring() {
		return false
	}
	most := max(1, g.cfg.Bounds.PartKeysMax/4)
	read, err := g.size.Measure(g.cfg.Engine, g.state.applied.Revision, most)
	if err != nil { // reads of the damaged data return the error too
		g.log.Error("the size of the tenant can't be measured", "error", err)
	}
	g.noteEffort(read, most)
	return true
}

// TenantState describes the replica of a tenant.
func (r *Replica) TenantState() kv.TenantState {
	return kv.TenantState{
		Shard: r.Status(), Compacted: r.state.compacted, Keys: r.LiveKeys(),
		Bytes:     r.alarms.usedBytes(),
		Measuring: r.compaction.isFreeing(), Alarms: r.alarms.applied.Raised,
		Sealed: r.state.desc.Fence != 0,
	}
}

// On a node with more tenants than these, they divide the buffers of events, and the kept logs, of
// so many shards among them.
const (
	fullBuffers = 16
	fullLogs    = 64
)

// partOf returns the replica's part of a bound, of which so many tenants get all.
func (g *group) partOf(bound, full int) int {
	if !g.cfg.Shard.IsTenant() || g.cfg.Tenants == nil {
		return bound
	}
	return int(int64(bound) * int64(full) / int64(max(full, g.cfg.Tenants())))
}
