package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Alarms has the cluster's alarms, in the system shard.
type Alarms struct {
	entryWaits
	reads      *reads
	compaction *Compaction
	quotaBytes int64
	// isQuotaRaised is true from when a full tenant's quota is raised until its alarm is cleared.
	isQuotaRaised bool
	leases        int
	// applied has the alarms as of the last applied entry.
	applied keyspace.Alarms
}

// Far more than nodes can have, or change at a time.
const (
	alarmsMax    = 1024
	alarmAsksMax = 256
)

// Current returns the cluster's alarms as of the last applied entry. They must not be
// changed.
func (a *Alarms) Current() keyspace.Alarms { return a.applied }

// load reads the alarms from the engine.
func (a *Alarms) load() error {
	data, err := a.cfg.Engine.Get(keyspace.MetaKey(nil, a.cfg.Shard, keyspace.KindAlarms))
	if err == nil {
		a.applied, err = keyspace.ParseAlarms(data)
	} else if errors.Is(err, engine.ErrNotFound) {
		a.applied, err = keyspace.Alarms{}, nil
	}
	if err != nil {
		return fmt.Errorf("shard %v: alarms: %w", a.cfg.Shard, err)
	}
	return nil
}

// submit lists the alarms, or proposes a change.
func (a *Alarms) submit(now wire.Instant, from Origin, req *wire.Alarm, out *Output) {
	err := error(nil)
	if req.Op != wire.AlarmList {
		err = req.Alarm.Check()
	}
	switch {
	case !a.cfg.Shard.IsSystem():
		a.fail(from, kv.Invalid("alarms: shard %v does not keep them", a.cfg.Shard), out)
	case err != nil:
		a.fail(from, err, out)
	case !a.canServe():
		a.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
	case req.Op == wire.AlarmList:
		a.reads.confirm(now, from, a.response(false), out)
	case len(a.waiting) >= alarmAsksMax,
		req.Op == wire.AlarmRaise && len(a.applied.Raised) >= alarmsMax:
		a.fail(from, kv.ErrTooManyRequests, out)
	default:
		a.propose(now, from, func(seq uint64) []byte {
			return appendAlarmChange(nil, alarmChange{
				seq: seq, raise: req.Op == wire.AlarmRaise, alarm: req.Alarm,
			})
		}, out)
	}
}

func (a *Alarms) response(changed bool) *wire.Response {
	return &wire.Response{MaintenanceResponse: wire.MaintenanceResponse{Alarms: &wire.Alarms{
		Changed: changed, Index: a.applied.Index, Term: a.role.term,
		Raised: a.applied.Raised, Mode: a.mode.Mode, ModeEpoch: a.mode.Epoch,
	}}}
}

// apply applies a change of an alarm.
func (a *Alarms) apply(b engine.Batch, e *raftpb.Entry, body []byte) error {
	c, err := decodeAlarmChange(body)
	if err != nil {
		return err
	}
	raised, changed := c.apply(a.applied.Raised)
	if changed {
		a.applied = keyspace.Alarms{Index: e.GetIndex(), Raised: raised}
		a.isQuotaRaised = a.isQuotaRaised && !c.raise && a.IsFull()
		a.logChange(e, c)
	}
	a.respond(e, c.seq, a.response(changed))
	if !changed {
		return nil
	}
	return b.Set(keyspace.MetaKey(nil, a.cfg.Shard, keyspace.KindAlarms),
		keyspace.AppendAlarms(nil, a.applied))
}

func (a *Alarms) logChange(e *raftpb.Entry, c alarmChange) {
	name, node := c.alarm.Kind.String(), c.alarm.Node
	if c.alarm.IsFence() {
		name, node = "fence", 0
	}
	marks := []any{
		"alarm", name, event.Alarm, event.About(node), event.Subject(e.GetTerm(), e.GetIndex()),
	}
	if c.raise {
		a.log.Warn("an alarm is raised", marks...)
	} else {
		a.log.Info("an alarm is cleared", marks...)
	}
}

// alarmChange is the log entry for a change of an alarm.
type alarmChange struct {
	seq   uint64
	raise bool
	alarm kv.Alarm
}

// apply returns the alarms after the change. raised stays as it is.
func (c *alarmChange) apply(raised []kv.Alarm) (after []kv.Alarm, changed bool) {
	i, found := slices.BinarySearchFunc(raised, c.alarm, kv.Alarm.Compare)
	switch {
	case found == c.raise:
		return raised, false
	case c.raise:
		return slices.Insert(slices.Clone(raised), i, c.alarm), true
	}
	return slices.Delete(slices.Clone(raised), i, i+1), true
}

func appendAlarmChange(buf []byte, c alarmChange) []byte {
	buf = binary.AppendUvarint(append(buf, kindAlarm), c.seq)
	buf = appendFlag(buf, c.raise)
	buf = binary.AppendUvarint(buf, uint64(c.alarm.Node))
	return append(buf, byte(c.alarm.Kind))
}

func decodeAlarmChange(body []byte) (c alarmChange, err error) {
	in := recordReader{rest: body}
	c = alarmChange{seq: in.number(), raise: in.flag()}
	c.alarm.Node = kv.NodeID(in.number())
	kind := in.number()
	c.alarm.Kind = kv.AlarmKind(kind)
	if err := in.end("alarm"); err != nil {
		return c, err
	}
	if err := c.alarm.Check(); err != nil || kind != uint64(c.alarm.Kind) {
		return c, fmt.Errorf("%w: log entry: alarm %d of node %d", kv.ErrCorrupt, kind,
			uint64(c.alarm.Node))
	}
	return c, nil
}
