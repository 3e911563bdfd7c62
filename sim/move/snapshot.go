package move

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/filesort"
)

func (s *source) Snapshot(ctx context.Context, _ func(_, _ int64)) (io.ReadSeekCloser, error) {
	data, err := repeatable(s, func(f kv.Tenant) ([]byte, error) {
		file, err := filesort.Temporary(os.TempDir())
		if err != nil {
			return nil, err
		}
		defer filesort.Discard(file)
		store := &snapshotStore{f, map[kv.LeaseID]kv.Lease{}, !s.w.calm && s.w.oneIn(10)}
		sum, err := etcdfile.Write(ctx, store, new(auth.Tables), file, etcdfile.Options{})
		if err != nil {
			return nil, err
		}
		if _, err := etcdfile.Read("a snapshot", file, etcdfile.Sink{}); err != nil {
			s.w.failf("%w", err)
		}
		return io.ReadAll(io.NewSectionReader(file, 0, sum.Bytes))
	})
	return memoryFile{bytes.NewReader(data)}, err
}

type memoryFile struct{ *bytes.Reader }

func (memoryFile) Close() error { return nil }

// snapshotStore lets etcdfile.Write run in a task. Write would retry in real time, so all errors
// are final. It asks for leases from goroutines, so Leases reads them ahead.
type snapshotStore struct {
	kv.Store
	leases map[kv.LeaseID]kv.Lease
	// overtaken acts as if compactions kept overtaking the snapshot, which then has no history.
	overtaken bool
}

func final(err error) error {
	if err == nil {
		return nil
	}
	return errors.Join(err, kv.ErrStopped)
}

func (s *snapshotStore) Watch(ctx context.Context) (kv.WatchStream, error) {
	if s.overtaken {
		return nil, kv.ErrCompacted
	}
	return s.Store.Watch(ctx)
}

func (s *snapshotStore) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	resp, err := s.Store.Range(ctx, req)
	return resp, final(err)
}

func (s *snapshotStore) Leases(ctx context.Context) (kv.LeaseList, error) {
	list, err := s.Store.Leases(ctx)
	for _, id := range list.IDs {
		switch lease, err := s.Store.LeaseTimeToLive(ctx, id, false); {
		case err == nil:
			s.leases[id] = lease
		case !errors.Is(err, kv.ErrLeaseNotFound):
			return list, final(err)
		}
	}
	return list, final(err)
}

func (s *snapshotStore) LeaseTimeToLive(
	_ context.Context, id kv.LeaseID, _ bool,
) (kv.Lease, error) {
	if lease, found := s.leases[id]; found {
		return lease, nil
	}
	return kv.Lease{}, kv.ErrLeaseNotFound
}
