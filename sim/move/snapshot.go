package move

import (
	"bytes"
	"context"
	"io"
	"os"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/filesort"
	"github.com/miruvor/miruvor/internal/versions"
)

func (s *source) Snapshot(ctx context.Context, _ func(_, _ int64)) (io.ReadSeekCloser, error) {
	data, err := repeatable(s, func(f kv.Tenant) ([]byte, error) {
		file, err := filesort.Temporary(os.TempDir())
		if err != nil {
			return nil, err
		}
		defer filesort.Discard(file)
		var store kv.Store = f
		if !s.w.calm && s.w.oneIn(10) {
			store = overtakenStore{f}
		}
		opts := etcdfile.Options{Retry: versions.Retry{Runtime: s.w}}
		sum, err := etcdfile.Write(ctx, store, new(auth.Tables), file, opts)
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

// overtakenStore acts as if compactions kept overtaking a snapshot, which then has no history.
type overtakenStore struct{ kv.Store }

func (overtakenStore) Watch(context.Context) (kv.WatchStream, error) { return nil, kv.ErrCompacted }
