package etcdapi

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/lazy"
)

// maintenanceServer is etcd's Maintenance service.
type maintenanceServer struct {
	pb.UnimplementedMaintenanceServer
	api *API
}

// Status returns the status of the node.
func (s *maintenanceServer) Status(
	ctx context.Context, _ *pb.StatusRequest,
) (*pb.StatusResponse, error) {
	status, err := s.api.store.Status(ctx)
	if err != nil {
		return nil, toEtcdError(err)
	}
	standing := s.api.maint.Standing()
	if home, ok := s.api.users.Home(ctx); ok {
		standing = home.Standing()
	}
	if standing.Leader != 0 && !status.Joining && !status.HasAllKeys() {
		status.Revision = max(status.Revision, s.askRevision(ctx))
	}
	committed, applied := indexes(status.Shards)
	return &pb.StatusResponse{
		Header:           s.api.header(ctx, status.Revision),
		Version:          Version,
		StorageVersion:   StorageVersion,
		DbSize:           status.Storage.Bytes,
		DbSizeInUse:      status.Storage.InUseBytes,
		DbSizeQuota:      status.Storage.QuotaBytes,
		Leader:           uint64(standing.Leader),
		RaftTerm:         standing.Term,
		RaftIndex:        committed,
		RaftAppliedIndex: applied,
		IsLearner:        status.IsLearner(),
		Errors:           statusErrors(standing, status.Alarms),
		DowngradeInfo:    &pb.DowngradeInfo{},
	}, nil
}

// askRevisionTimeout limits how long Status waits for other nodes, since it must also work
// during an outage.
const askRevisionTimeout = 250 * time.Millisecond

// askRevision returns the cluster's revision, or 0. A node does not see the writes to
// shards of which it has no replica, and scripts compact at the revision of any member's
// status.
func (s *maintenanceServer) askRevision(ctx context.Context) kv.Revision {
	ctx, cancel := context.WithTimeout(ctx, s.api.timers.Beyond(askRevisionTimeout))
	defer cancel()
	rev, _ := s.api.currentRevision(ctx)
	return rev
}

// indexes returns the sums of the commit and applied indexes of the node's shards. etcd
// has a single log. The difference of the two still shows the apply lag.
func indexes(shards []kv.ShardStatus) (committed, applied uint64) {
	for i := range shards {
		committed += shards[i].Commit
		applied += shards[i].Applied
	}
	return committed, applied
}

// statusErrors returns the errors that are listed in the status.
func statusErrors(standing kv.Standing, alarms []kv.Alarm) []string {
	var texts []string
	if standing.Leader == 0 {
		texts = append(texts, rpctypes.ErrorDesc(rpctypes.ErrGRPCNoLeader))
	}
	for _, a := range alarms {
		text := "alarm:" + pb.AlarmType(a.Kind).String()
		if a.Node != noMember {
			text = fmt.Sprintf("memberID:%d %s", uint64(a.Node), text)
		}
		texts = append(texts, text)
	}
	return texts
}

// Defragment reclaims disk space. As in etcd, the response has no header.
func (s *maintenanceServer) Defragment(
	ctx context.Context, _ *pb.DefragmentRequest,
) (*pb.DefragmentResponse, error) {
	if err := s.api.maint.Defragment(ctx); err != nil {
		return nil, toEtcdError(err)
	}
	return &pb.DefragmentResponse{}, nil
}

// MoveLeader transfers the leadership of this node's shards to another node.
func (s *maintenanceServer) MoveLeader(
	ctx context.Context, r *pb.MoveLeaderRequest,
) (*pb.MoveLeaderResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, s.api.requestTimeout)
	defer cancel()
	if err := s.api.maint.MoveLeader(ctx, kv.NodeID(r.TargetID)); err != nil {
		return nil, toEtcdError(err)
	}
	return &pb.MoveLeaderResponse{}, nil
}

// minorVersion matches a version, and captures its major and minor part.
var minorVersion = lazy.Regexp(`^(\d+\.\d+)(\.\d+([-+].*)?)?$`)

// Downgrade checks a request as etcd does. The one downgrade that etcd allows is unimplemented,
// since no etcd can read the data files. So there is never one to cancel.
func (s *maintenanceServer) Downgrade(
	ctx context.Context, r *pb.DowngradeRequest,
) (*pb.DowngradeResponse, error) {
	if err := s.api.requireRoot(ctx, "downgrade the cluster"); err != nil {
		return nil, err
	}
	switch target := minorVersion().FindStringSubmatch(r.Version); {
	case r.Action == pb.DowngradeRequest_CANCEL:
		current := minorVersion().FindStringSubmatch(ClusterVersion)[1]
		return &pb.DowngradeResponse{Header: s.api.header(ctx, 0), Version: current}, nil
	case target == nil:
		return nil, rpctypes.ErrGRPCWrongDowngradeVersionFormat
	case target[1] != previousVersion:
		return nil, rpctypes.ErrGRPCInvalidDowngradeTargetVersion
	}
	return s.UnimplementedMaintenanceServer.Downgrade(ctx, r)
}
