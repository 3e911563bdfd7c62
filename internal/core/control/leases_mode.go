package control

import (
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// mayChangeLease reports whether the cluster's mode allows a request.
func mayChangeLease(mode wire.ModeState, req *wire.Lease) bool {
	switch {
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
