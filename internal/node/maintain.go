package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

var _ kv.Maintainer = (*Node)(nil)

// Alarms implements kv.Maintainer.
func (s *store) Alarms(ctx context.Context) ([]kv.Alarm, error) {
	known, err := s.alarm(ctx, &wire.Alarm{Op: wire.AlarmList})
	if err != nil {
		return nil, err
	}
	if s.tenant.IsTenant() {
		return addAlarms(known.Raised, s.spaceAlarmsOf(s.tenant)), nil
	}
	return s.withDiskAlarms(known.Raised), nil
}

// RaiseAlarm implements kv.Maintainer. The error may be kv.ErrUncertain.
func (s *store) RaiseAlarm(ctx context.Context, a kv.Alarm) (changed bool, err error) {
	return s.changeAlarm(ctx, &wire.Alarm{Op: wire.AlarmRaise, Alarm: a})
}

// ClearAlarm implements kv.Maintainer. The error may be kv.ErrUncertain. A node
// that is still over its quota raises its alarm again.
func (s *store) ClearAlarm(ctx context.Context, a kv.Alarm) (changed bool, err error) {
	return s.changeAlarm(ctx, &wire.Alarm{Op: wire.AlarmClear, Alarm: a})
}

func (s *store) changeAlarm(ctx context.Context, req *wire.Alarm) (changed bool, err error) {
	if err := req.Alarm.Check(); err != nil {
		return false, err
	}
	known, err := s.alarm(ctx, req)
	if err != nil {
		return false, err
	}
	return known.Changed, nil
}

// alarm sends a request about alarms to the system shard. After the answer this node
// knows its result.
func (s *store) alarm(ctx context.Context, req *wire.Alarm) (*wire.Alarms, error) {
	r, err := s.doAt(ctx, kv.SystemShard, worker.Request{Alarm: req})
	if err != nil {
		return nil, err
	}
	return r.Alarms, nil
}

// MoveLeader implements kv.Maintainer. The other node is preferred from then on, so
// that it keeps the leadership. The error is kv.ErrTimeout if it does not lead in time;
// it may still do so later.
func (n *Node) MoveLeader(ctx context.Context, to kv.NodeID) error {
	self := n.self.ID
	if at := n.Standing().Leader; at != self {
		return fmt.Errorf("%w: node %d is not, node %d is", kv.ErrNotLeader, uint64(self),
			uint64(at))
	}
	if to == self {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, n.cfg.RequestTimeout, kv.ErrTimeout)
	defer cancel()
	if err := n.offerLeadership(ctx, to); err != nil {
		return err
	}
	if !poll(ctx, handoverPause, func() bool { return n.Standing().Leader == to }) {
		return fmt.Errorf("%w: node %d does not lead yet", kv.ErrTimeout, uint64(to))
	}
	return nil
}

// offerLeadership begins the transfers of MoveLeader. A voting member that has no replica of the
// system shard gets one first.
func (n *Node) offerLeadership(ctx context.Context, to kv.NodeID) error {
	err := n.threads.prefer(ctx, to, n.cfg.RequestTimeout)
	if !errors.Is(err, kv.ErrBadTransferee) || !n.isRunning(to) {
		return err
	}
	_, err = n.request(ctx, func(m *placement.Map, r *placement.Reports) (placement.Map, error) {
		return m.PrepareLeader(to, r)
	})
	if err != nil {
		return err
	}
	// MoveLeader reports it if the time runs out.
	poll(ctx, pollPause, func() bool {
		return !errors.Is(n.threads.prefer(ctx, to, n.cfg.RequestTimeout), kv.ErrBadTransferee)
	})
	return nil
}
