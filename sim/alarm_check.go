package sim

import (
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// alarmChange is an operation that may have raised or cleared an alarm.
type alarmChange struct {
	op    *Op
	raise bool
}

// checkAlarms checks the answers about alarms: each alarm was raised, or not raised, as
// answered, at some moment of the operation.
func (c *checker) checkAlarms() error {
	changes := map[kv.Alarm][]alarmChange{}
	for _, op := range c.history.Ops {
		if op.Alarm == nil || op.Alarm.Request.Op == wire.AlarmList || op.Outcome() == Refused {
			continue
		}
		a := op.Alarm.Request.Alarm
		changes[a] = append(changes[a], alarmChange{op, op.Alarm.Request.Op == wire.AlarmRaise})
	}
	c.addQuotaAlarms(changes)
	for _, op := range c.history.Ops {
		var err error
		if op.Alarm != nil && op.Outcome() == Done {
			err = checkAlarmOp(op, changes)
		} else if c.history.Tenant.IsTenant() {
			err = checkSpace(op, changes)
		}
		if err != nil {
			return fmt.Errorf("%w\n%v", err, op)
		}
	}
	return nil
}

// checkAlarmOp checks the answer to an operation: the previous state of the alarm that
// it changed, and the current state of all others.
func checkAlarmOp(op *Op, changes map[kv.Alarm][]alarmChange) error {
	req, resp := &op.Alarm.Request, op.Alarm.Response
	for _, a := range resp.Raised {
		if changes[a] == nil {
			return fmt.Errorf("nobody raised %v", a)
		}
	}
	for a, list := range changes {
		raised := slices.Contains(resp.Raised, a)
		if req.Op != wire.AlarmList && a == req.Alarm {
			raised = (req.Op == wire.AlarmRaise) != resp.Changed
		}
		if !could(op, raised, list) {
			return fmt.Errorf("%v, raised %v: %w", a, raised, errAlarm)
		}
	}
	return nil
}

var errAlarm = errors.New("it was not so at any moment meanwhile")

// could reports whether an alarm could be raised, or not raised, at some moment of an
// operation. If an earlier operation surely set the opposite, a later one must possibly
// have changed it back. At first no alarm is raised.
func could(op *Op, raised bool, changes []alarmChange) bool {
	changed := raised
	var last *Op // the last one begun that surely set the opposite
	for _, ch := range changes {
		over := ch.op != op && ch.op.Outcome() == Done && ch.op.End < op.Begin
		if over && ch.raise != raised && (last == nil || ch.op.Begin > last.Begin) {
			last, changed = ch.op, true
		}
	}
	for _, ch := range changes {
		begun := ch.op != op && ch.op.Begin < op.End
		after := last == nil || ch.op.Outcome() == Unknown || ch.op.End > last.Begin
		if begun && after && ch.raise == raised {
			return true
		}
	}
	return !changed
}
