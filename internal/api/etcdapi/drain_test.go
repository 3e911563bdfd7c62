package etcdapi_test

import (
	"errors"
	"io"
	"testing"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/kvfake"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Kubernetes lists by RangeStream, and its client does not send that again.
func TestLongAnswersOutlastTheDrain(t *testing.T) {
	store := kvfake.New()
	api := etcdapi.New(etcdapi.Options{Store: store, Maintainer: store, SnapshotDir: t.TempDir()})
	conn := connect(t, api.NewServer(etcdapi.ServerOptions{}))
	api.Drain()
	list, err := pb.NewKVClient(conn).RangeStream(t.Context(), &pb.RangeRequest{Key: []byte("a")})
	for err == nil {
		_, err = list.Recv()
	}
	if !errors.Is(err, io.EOF) {
		t.Errorf("the list: %v", err)
	}
	snapshot, err := pb.NewMaintenanceClient(conn).Snapshot(t.Context(), &pb.SnapshotRequest{})
	for err == nil {
		_, err = snapshot.Recv()
	}
	if !errors.Is(err, io.EOF) {
		t.Errorf("the snapshot: %v", err)
	}
}
