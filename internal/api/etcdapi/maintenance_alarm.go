package etcdapi

import (
	"cmp"
	"context"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
)

// noMember is the node under which an alarm of member 0 is stored. etcd's clients may leave the
// member out, but to every release a stored alarm of node 0 is damaged data.
const noMember kv.NodeID = math.MaxUint64

func alarmMember(a kv.Alarm) *pb.AlarmMember {
	if a.Node == noMember {
		a.Node = 0
	}
	return &pb.AlarmMember{MemberID: uint64(a.Node), Alarm: pb.AlarmType(a.Kind)}
}

// Alarm lists the alarms of a kind, or of all kinds with AlarmType_NONE, or raises or
// clears one. It returns the alarm that it has changed, if any.
func (s *maintenanceServer) Alarm(
	ctx context.Context, r *pb.AlarmRequest,
) (*pb.AlarmResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, s.api.requestTimeout)
	defer cancel()
	var alarms []kv.Alarm
	var err error
	switch r.Action {
	case pb.AlarmRequest_GET:
		alarms, err = s.alarmsOf(ctx, r.Alarm)
	case pb.AlarmRequest_ACTIVATE, pb.AlarmRequest_DEACTIVATE:
		if r.Alarm != pb.AlarmType_NONE {
			alarms, err = s.changeAlarm(ctx, r)
		}
	}
	if err != nil {
		return nil, toEtcdError(err)
	}
	status, err := s.api.store.Status(ctx)
	if err != nil {
		return nil, toEtcdError(err)
	}
	// To etcdctl endpoint health, an empty list means healthy. etcd needs its disk to make one.
	cause := health.Findings(status.Findings).WhyUnready(status.Node)
	if cause != "" && r.Action == pb.AlarmRequest_GET && len(alarms) == 0 {
		return nil, toEtcdError(kv.Because(kv.ErrTimeout, "%s", cause))
	}
	answer := &pb.AlarmResponse{Header: s.api.header(ctx, status.Revision)}
	for _, a := range alarms {
		answer.Alarms = append(answer.Alarms, alarmMember(a))
	}
	return answer, nil
}

func (s *maintenanceServer) alarmsOf(
	ctx context.Context, kind pb.AlarmType,
) ([]kv.Alarm, error) {
	all, err := s.api.maint.Alarms(ctx)
	var found []kv.Alarm
	for _, a := range all {
		if kind == pb.AlarmType_NONE || pb.AlarmType(a.Kind) == kind {
			found = append(found, a)
		}
	}
	return found, err
}

func (s *maintenanceServer) changeAlarm(
	ctx context.Context, r *pb.AlarmRequest,
) ([]kv.Alarm, error) {
	if !isKnown(int32(r.Alarm), pb.AlarmType_name) {
		return nil, kv.Invalid("alarm: there is no kind %d", int32(r.Alarm))
	}
	a := kv.Alarm{Node: cmp.Or(kv.NodeID(r.MemberID), noMember), Kind: kv.AlarmKind(r.Alarm)}
	if r.Action == pb.AlarmRequest_ACTIVATE {
		_, err := s.api.maint.RaiseAlarm(ctx, a)
		return []kv.Alarm{a}, err
	}
	changed, err := s.api.maint.ClearAlarm(ctx, a)
	if err != nil || !changed {
		return nil, err
	}
	return []kv.Alarm{a}, nil
}
