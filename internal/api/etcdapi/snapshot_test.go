package etcdapi_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// TestSnapshotIsOfEtcd: etcd's clients save a valid snapshot of etcd.
func TestSnapshotIsOfEtcd(t *testing.T) {
	fake := kvfake.New()
	const keys = 40
	for i := range keys {
		put := kv.PutRequest{
			Key: fmt.Appendf(nil, "k%02d", i), Value: bytes.Repeat([]byte{byte(i)}, 10_000),
		}
		if _, err := kv.Put(t.Context(), fake, put); err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	client := pb.NewMaintenanceClient(serve(t, etcdapi.Options{
		Store: fake, Maintainer: fake, SnapshotDir: dir,
	}))
	stream, err := client.Snapshot(t.Context(), &pb.SnapshotRequest{})
	if err != nil {
		t.Fatal(err)
	}
	var file []byte
	for last := uint64(1); ; {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			if last != 0 {
				t.Errorf("%d bytes should have followed", last)
			}
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if last == 0 {
			t.Error("more came after the last")
		}
		last = resp.RemainingBytes
		file = append(file, resp.Blob...)
	}
	found := 0
	summary, err := etcdfile.Read("snapshot", bytes.NewReader(file), etcdfile.Sink{
		Version: func(*etcdfile.Version) error { found++; return nil },
	})
	if err != nil || found != keys || summary.Revision != keys+1 || !summary.Sealed {
		t.Errorf("%d keys at %v, %v", found, summary.Revision, err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v is left: %v", left, err)
	}
}

// compactedAlways is a store that is compacted whenever it is read.
type compactedAlways struct{ *kvfake.Store }

// Range implements kv.Store.
func (s compactedAlways) Range(context.Context, kv.RangeRequest) (kv.RangeResponse, error) {
	return kv.RangeResponse{}, kv.ErrCompacted
}

// TestSnapshotFails: a client notices an incomplete snapshot.
func TestSnapshotFails(t *testing.T) {
	store := compactedAlways{kvfake.New()}
	if _, err := kv.Put(t.Context(), store, kv.PutRequest{Key: []byte("a")}); err != nil {
		t.Fatal(err)
	}
	client := pb.NewMaintenanceClient(serve(t, etcdapi.Options{Store: store, Maintainer: store}))
	stream, err := client.Snapshot(t.Context(), &pb.SnapshotRequest{})
	for err == nil {
		_, err = stream.Recv()
	}
	if got := told(nil, err); got !=
		"OutOfRange: etcdserver: mvcc: required revision has been compacted\n" {
		t.Errorf("told %s", got)
	}
}

// fullDisk is a store on a disk that is nearly full.
type fullDisk struct{ *kvfake.Store }

// Status implements kv.Store.
func (s fullDisk) Status(ctx context.Context) (kv.Status, error) {
	st, err := s.Store.Status(ctx)
	st.Storage = kv.StorageStatus{FreeBytes: 300 << 20, ReserveBytes: 256 << 20}
	return st, err
}

// TestSnapshotLeavesRoom: a snapshot does not fill the disk that the node writes to.
func TestSnapshotLeavesRoom(t *testing.T) {
	store := fullDisk{kvfake.New()}
	client := pb.NewMaintenanceClient(serve(t, etcdapi.Options{Store: store, Maintainer: store}))
	stream, err := client.Snapshot(t.Context(), &pb.SnapshotRequest{})
	if err == nil {
		_, err = stream.Recv()
	}
	if got := told(nil, err); !strings.HasPrefix(got, "ResourceExhausted: ") ||
		!strings.Contains(got, "the disk of node fake has too little space") {
		t.Errorf("told %s", got)
	}
}
