package wire

import (
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

// Maintenance groups the requests that concern neither keys nor leases. It is embedded in
// Request.
type Maintenance struct {
	// Map asks for the shard map.
	Map     *MapRequest
	Compact *Compact
	Alarm   *Alarm
	Record  *RecordRequest
	Follow  *Follow
	Fence   *Fence
	Compare *Compare
	// Status asks the node itself, not a shard.
	Status *StatusRequest
}

// MaintenanceResponse has the answers to Maintenance. It is embedded in Response.
type MaintenanceResponse struct {
	Map       *MapResponse
	Compacted *Compacted
	Alarms    *Alarms
	Record    *kv.Record
	Followed  *Followed
	Status    *StatusResponse
}

// AlarmOp is an operation on the alarms.
type AlarmOp uint8

// The operations.
const (
	AlarmList AlarmOp = iota
	AlarmRaise
	AlarmClear
)

// Alarm asks the system shard to list the cluster's alarms, or to change one.
type Alarm struct {
	Op    AlarmOp
	Alarm kv.Alarm
}

// Once reports whether the request must not be sent twice: it could raise an alarm again
// that was cleared meanwhile. It is false for nil.
func (q *Alarm) Once() bool { return q != nil && q.Op != AlarmList }

// Alarms has the cluster's alarms as of Index, the last entry of the system shard's log
// that changed them, and the term of the answering leader.
type Alarms struct {
	// Changed is true if the request changed the alarms.
	Changed bool
	Index   uint64
	Term    uint64
	// Raised are the raised alarms, sorted.
	Raised []kv.Alarm
	// Allocated is the last revision that the oracle assigned, or 0 if unknown. It serves
	// nodes that don't get it from the system shard's heartbeats.
	Allocated kv.Revision
	// Mode is the cluster's, as of ModeEpoch.
	Mode      Mode
	ModeEpoch uint64
}

const (
	alarmRequestOp   = 1<<2 | kindUint
	alarmRequestNode = 2<<2 | kindUint
	alarmRequestKind = 3<<2 | kindUint

	alarmsChanged   = 1<<2 | kindUint
	alarmsIndex     = 2<<2 | kindUint
	alarmsTerm      = 3<<2 | kindUint
	alarmsRaised    = 4<<2 | kindList
	alarmsAllocated = 5<<2 | kindUint
	alarmsMode      = 6<<2 | kindUint
	alarmsModeEpoch = 7<<2 | kindUint

	alarmNode = 1<<2 | kindUint
	alarmKind = 2<<2 | kindUint

	// The size of the shortest element: an alarm always has its node.
	alarmSizeMin = 3
)

func appendAlarmRequest(buf []byte, q *Alarm) []byte {
	buf = appendUint(buf, alarmRequestOp, uint64(q.Op))
	buf = appendUint(buf, alarmRequestNode, uint64(q.Alarm.Node))
	buf = appendUint(buf, alarmRequestKind, uint64(q.Alarm.Kind))
	return appendEnd(buf)
}

func (r *reader) alarmRequest() *Alarm {
	out := new(Alarm)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case alarmRequestOp:
			out.Op = AlarmOp(r.uintMax(uint64(AlarmClear)))
		case alarmRequestNode:
			out.Alarm.Node = kv.NodeID(r.uint())
		case alarmRequestKind:
			out.Alarm.Kind = kv.AlarmKind(r.uintMax(math.MaxUint8))
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendAlarms(buf []byte, p *Alarms) []byte {
	buf = appendBool(buf, alarmsChanged, p.Changed)
	buf = appendUint(buf, alarmsIndex, p.Index)
	buf = appendUint(buf, alarmsTerm, p.Term)
	buf = appendElements(buf, alarmsRaised, p.Raised, appendAlarm)
	buf = appendUint(buf, alarmsAllocated, uint64(p.Allocated))
	buf = appendUint(buf, alarmsMode, uint64(p.Mode))
	buf = appendUint(buf, alarmsModeEpoch, p.ModeEpoch)
	return appendEnd(buf)
}

func (r *reader) alarms() *Alarms {
	out := new(Alarms)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case alarmsChanged:
			out.Changed = r.bool()
		case alarmsIndex:
			out.Index = r.uint()
		case alarmsTerm:
			out.Term = r.uint()
		case alarmsAllocated:
			out.Allocated = kv.Revision(r.uint())
		case alarmsMode:
			out.Mode = Mode(r.uintMax(uint64(ModeFollowing)))
		case alarmsModeEpoch:
			out.ModeEpoch = r.uint()
		case alarmsRaised:
			out.Raised = elements(r, alarmSizeMin, (*reader).alarm)
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendAlarm(buf []byte, a *kv.Alarm) []byte {
	node := uint64(a.Node)
	buf = appendPresent(buf, alarmNode, &node)
	buf = appendUint(buf, alarmKind, uint64(a.Kind))
	return appendEnd(buf)
}

func (r *reader) alarm(out *kv.Alarm) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case alarmNode:
			out.Node = kv.NodeID(r.uint())
		case alarmKind:
			out.Kind = kv.AlarmKind(r.uintMax(math.MaxUint8))
		default:
			r.skip(tag)
		}
	}
}
