package etcdclient

import (
	"context"
	"errors"
	"io"
	"os"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/filesort"
)

// RaiseAlarm implements follow.Source.
func (c *Client) RaiseAlarm(ctx context.Context, a kv.Alarm) (changed bool, err error) {
	raised, err := c.alarm(ctx, pb.AlarmRequest_ACTIVATE, a)
	return len(raised) > 0, err
}

// ClearAlarm implements follow.Source.
func (c *Client) ClearAlarm(ctx context.Context, a kv.Alarm) (changed bool, err error) {
	cleared, err := c.alarm(ctx, pb.AlarmRequest_DEACTIVATE, a)
	return len(cleared) > 0, err
}

func (c *Client) alarm(
	ctx context.Context, action pb.AlarmRequest_AlarmAction, a kv.Alarm,
) (list []kv.Alarm, _ error) {
	resp, err := invoke[pb.AlarmResponse](ctx, c, quickRead, "Maintenance/Alarm",
		&pb.AlarmRequest{Action: action, MemberID: uint64(a.Node), Alarm: pb.AlarmType(a.Kind)})
	for _, a := range resp.GetAlarms() {
		list = append(list, alarmOf(a))
	}
	return list, err
}

func alarmOf(a *pb.AlarmMember) kv.Alarm {
	return kv.Alarm{Node: kv.NodeID(a.MemberID), Kind: kv.AlarmKind(a.Alarm)}
}

// temporary is a file that Close deletes.
type temporary struct{ *os.File }

func (t temporary) Close() error {
	filesort.Discard(t.File)
	return nil
}

// Snapshot implements follow.Source.
func (c *Client) Snapshot(
	ctx context.Context, progress func(done, total int64),
) (io.ReadSeekCloser, error) {
	file, err := filesort.Temporary(c.options.Temp)
	if err != nil {
		return nil, err
	}
	size, err := call(ctx, c, download,
		func(ctx context.Context, to *grpc.ClientConn) (int64, error) {
			return receiveSnapshot(ctx, to, file, progress)
		})
	if err == nil {
		err = file.Truncate(size) // a member that failed may have sent more
	}
	if err != nil {
		filesort.Discard(file)
		return nil, err
	}
	return temporary{file}, nil
}

func receiveSnapshot(
	ctx context.Context, conn *grpc.ClientConn, file io.WriterAt, progress func(done, total int64),
) (size int64, _ error) {
	if _, err := awaitApplied(ctx, conn); err != nil {
		return 0, err
	}
	stream, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
	for err == nil {
		var part *pb.SnapshotResponse
		if part, err = stream.Recv(); err == nil {
			_, err = file.WriteAt(part.Blob, size)
			size += int64(len(part.Blob))
			progress(size, size+int64(part.RemainingBytes))
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return size, err
}
