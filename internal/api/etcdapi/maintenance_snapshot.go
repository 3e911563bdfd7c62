package etcdapi

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/filesort"
	"github.com/miruvor/miruvor/internal/versions"
)

// Snapshot sends a snapshot of the caller's tenant at one revision, as an etcd database
// followed by its SHA-256. It is written to a temporary file first: its first page
// depends on all others.
func (s *maintenanceServer) Snapshot(
	_ *pb.SnapshotRequest, stream grpc.ServerStreamingServer[pb.SnapshotResponse],
) error {
	ctx, tables := stream.Context(), &auth.Tables{}
	if s.api.users != nil {
		var err error
		if ctx, tables, err = s.api.users.ForSnapshot(ctx); err != nil {
			return toEtcdError(err)
		}
	}
	// The keys of a fenced cluster are out of date. Only the standby that takes over needs them.
	_, err := s.api.store.Range(ctx, kv.RangeRequest{Limit: 1, KeysOnly: true})
	if errors.Is(err, kv.ErrFenced) && !auth.IsStandby(ctx) {
		return toEtcdError(err)
	}
	defer prometheus.NewTimer(s.api.metrics.snapshots).ObserveDuration()
	held, err := s.api.limiters.ledger.Await(ctx, admission.Files, 1)
	if err != nil {
		return toEtcdError(cmp.Or(ctx.Err(), err))
	}
	defer held.Release()
	file, err := filesort.Temporary(s.api.snapshotDir)
	if err != nil {
		return toEtcdError(err)
	}
	defer filesort.Discard(file)
	size, err := s.writeSnapshot(ctx, tables, file)
	if err != nil {
		return toEtcdError(err)
	}
	return toEtcdError(sendSnapshot(stream, file, size))
}

// writeSnapshot writes one snapshot of a caller at a time. Sending is concurrent, so a stalled
// client blocks no other.
func (s *maintenanceServer) writeSnapshot(
	ctx context.Context, tables *auth.Tables, file *os.File,
) (size int64, err error) {
	writing, err := s.api.limiters.ledger.Await(ctx, admission.Snapshots, 1)
	if err != nil {
		return 0, cmp.Or(ctx.Err(), err)
	}
	defer writing.Release()
	owner, err := s.api.users.BoundSettings(ctx)
	if err != nil {
		return 0, err
	}
	temp := versions.Temp{Dir: s.api.snapshotDir, HasRoom: func() error { return s.hasRoom(ctx) }}
	summary, err := etcdfile.Write(ctx, s.api.store, tables, file, etcdfile.Options{
		Temp: temp, Owner: owner,
	})
	return summary.Bytes, err
}

// snapshotReserveBytes is headroom above the node's own disk reserve, at which it would
// refuse writes.
const snapshotReserveBytes = 256 << 20

// hasRoom returns an error if a snapshot must not take more of the disk.
func (s *maintenanceServer) hasRoom(ctx context.Context) error {
	st, err := s.api.store.Status(auth.AsNode(auth.NewContext(ctx, auth.Credentials{})))
	if err != nil || st.Storage.FreeBytes == 0 ||
		st.Storage.FreeBytes-st.Storage.ReserveBytes > snapshotReserveBytes {
		return err
	}
	return status.Errorf(codes.ResourceExhausted, "the disk of node %s has too little space: a "+
		"snapshot is written there first, and takes up to twice the size of the data. Ask "+
		"another node, or use miruvor backup, which needs no space there", st.Name)
}

// snapshotBlobBytes is the size of the part in each message, as in etcd.
const snapshotBlobBytes = 32 << 10

// sendSnapshot sends a file in parts, each with the number of bytes that are left.
func sendSnapshot(
	stream grpc.ServerStreamingServer[pb.SnapshotResponse], file *os.File, size int64,
) error {
	from := io.NewSectionReader(file, 0, size)
	for left := size; left > 0; {
		blob := make([]byte, min(left, snapshotBlobBytes)) // the stream owns it from then on
		if _, err := io.ReadFull(from, blob); err != nil {
			return errors.Join(err, errors.New("the temporary file of the snapshot"))
		}
		left -= int64(len(blob))
		err := stream.Send(&pb.SnapshotResponse{
			RemainingBytes: uint64(left), Blob: blob, Version: StorageVersion,
		})
		if err != nil {
			return err
		}
	}
	return nil
}
