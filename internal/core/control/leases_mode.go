package control

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// mayChangeLease reports whether the cluster's mode allows a request.
func mayChangeLease(mode wire.ModeState, req *wire.Lease) bool {
	switch {
	case req.Op == wire.LeaseAttach && req.GrantID != 0: // which may revoke the lease
		return mode.Mode == wire.ModePrimary
	case !req.Once() && req.Op != wire.LeaseKeepAlive:
		return true
	case req.Epoch == 0:
		return mode.Mode == wire.ModePrimary
	}
	return mode.Mode.Replays() && req.Epoch == mode.Epoch
}

// adaptToMode lets leases expire only while the cluster is a primary.
func (l *lessor) adaptToMode(now wire.Instant, sys *replica.Replica) {
	if l.mode == sys.Mode().Mode {
		return
	}
	l.mode = sys.Mode().Mode
	for _, id := range l.Freeze(now, l.mode != wire.ModePrimary) {
		l.attachMirrored(sys, id)
	}
}

// attachMirrored attaches the only shard of a follower to a lease. Replayed puts don't do that.
func (l *lessor) attachMirrored(sys *replica.Replica, id kv.LeaseID) {
	if l.mode.Replays() {
		l.Attach(id, l.plane.appliedMap(sys).Oracle(), l.firstFutureShard(sys))
	}
}

// noteOutage keeps the leases whose holders could not renew them.
func (l *lessor) noteOutage(now wire.Instant) {
	if at := l.plane.cfg.RefusedAt; at != nil {
		l.NoteOutage(at(now))
	}
}

// stall says since when the lessor has waited for a batch. The zero value means that it does not.
type stall struct {
	batch uint64
	since wire.Instant
}

// stallMin is the wait for a batch from which a log on a full disk counts as blocked.
const stallMin = wire.Instant(500 * time.Millisecond)

// noteStall keeps the leases while the log waits for disk space, since their renewals wait too. A
// log that is only slow does not count, or a dead holder might keep its lock for ever.
func (l *lessor) noteStall(now wire.Instant, sys *replica.Replica) {
	switch next := sys.LeaseRecords().Batch() + 1; {
	case next > l.proposed && len(l.batches) == 0:
		l.stall = stall{}
	case next != l.stall.batch:
		l.stall = stall{batch: next, since: now}
	case now-l.stall.since >= stallMin && sys.Members().LacksRoom():
		l.NoteOutage(now)
	}
}
