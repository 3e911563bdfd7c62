package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// keptFiles are a node's snapshots of keys that a follower has replaced:
//
//	before-start-over[-shard-ID]-REVISION[.NUMBER][.compacted].db
//
// NUMBER tells apart the files of one revision, and ".compacted" stands for follow.KeepRecent.
type keptFiles struct {
	node string
	// mu is held while the directory is read or written. Without a data directory, dir is empty
	// until the first file.
	mu  sync.Mutex
	dir string
	// listed has the files, oldest first.
	listed atomic.Pointer[[]keptFile]
}

type keptFile struct {
	path    string
	shard   kv.ShardID
	keep    follow.Keep
	written time.Time
}

var keptName = regexp.MustCompile(`^before-start-over(?:-shard-(\d+))?-[\d.]+(compacted\.)?db$`)

// A node has at most so many files of each tenant. Recent ones replace the oldest of their kind.
const (
	keptRecentMax = 3
	keptAlwaysMax = 8
)

// run notices the files that the operator deletes, until ctx ends.
func (k *keptFiles) run(ctx context.Context) {
	for ok := true; ok; ok = (sched.RealTime{}).Sleep(ctx, time.Second) {
		if files := k.listed.Load(); files == nil || len(*files) > 0 {
			k.mu.Lock()
			k.list()
			k.mu.Unlock()
		}
	}
}

func (k *keptFiles) list() []keptFile {
	var files []keptFile
	entries, _ := os.ReadDir(k.dir) // a failure shows when a file is saved
	for _, e := range entries {
		match := keptName.FindStringSubmatch(e.Name())
		info, err := e.Info()
		if match == nil || err != nil {
			continue
		}
		shard, _ := strconv.ParseUint(match[1], 10, 32) // none is the default tenant's
		f := keptFile{path: filepath.Join(k.dir, e.Name()), shard: kv.ShardID(shard)}
		if f.written = info.ModTime(); match[2] != "" {
			f.keep = follow.KeepRecent
		}
		files = append(files, f)
	}
	slices.SortStableFunc(files, func(a, b keptFile) int { return a.written.Compare(b.written) })
	k.listed.Store(&files)
	return slices.Clone(files)
}

// of implements follow.Config.Kept. The default tenant lists all files, since a tenant's may
// outlive it.
func (k *keptFiles) of(shard kv.ShardID) (names []string) {
	for _, f := range *cmp.Or(k.listed.Load(), new([]keptFile)) {
		if shard == f.shard || shard == kv.DefaultTenant {
			names = append(names, f.path+" on "+k.node)
		}
	}
	return names
}

// save implements follow.Config.Save.
func (k *keptFiles) save(
	ctx context.Context, t kv.Tenant, shard kv.ShardID, keep follow.Keep,
) (_ string, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	defer k.list()
	if k.dir == "" {
		if k.dir, err = os.MkdirTemp("", "miruvor-kept-"); err != nil {
			return "", err
		}
	}
	earlier := slices.DeleteFunc(k.list(), func(f keptFile) bool {
		return f.shard != shard || f.keep != keep
	})
	if keep == follow.KeepAlways && len(earlier) >= keptAlwaysMax {
		return "", fmt.Errorf("%s has %d files like %s, the maximum; move or delete some", k.node,
			len(earlier), earlier[0].path)
	}
	part := filepath.Join(k.dir, "before-start-over.part")
	rev, err := writeSnapshot(ctx, t, part)
	if err != nil {
		return "", err
	}
	path := k.freePath(shard, rev, keep)
	if err := errors.Join(os.Rename(part, path), syncDir(k.dir)); err != nil {
		return "", err
	}
	for ; keep == follow.KeepRecent && len(earlier) >= keptRecentMax; earlier = earlier[1:] {
		err = errors.Join(err, os.Remove(earlier[0].path))
	}
	return path + " on " + k.node, err
}

func (k *keptFiles) freePath(shard kv.ShardID, rev kv.Revision, keep follow.Keep) string {
	stem, end := filepath.Join(k.dir, "before-start-over"), ".db"
	if shard != kv.DefaultTenant {
		stem += fmt.Sprintf("-shard-%d", uint64(shard))
	}
	if stem += fmt.Sprintf("-%d", int64(rev)); keep == follow.KeepRecent {
		end = ".compacted.db"
	}
	for path, number := stem+end, 2; ; number++ {
		if _, err := os.Stat(path); err != nil {
			return path
		}
		path = fmt.Sprintf("%s.%d%s", stem, number, end)
	}
}

// writeSnapshot writes a tenant's keys to a file, for miruvor restore or etcd.
func writeSnapshot(ctx context.Context, t kv.Tenant, path string) (kv.Revision, error) {
	tables, err := auth.ReadTables(ctx, t)
	if err != nil {
		return 0, err
	}
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return 0, err
	}
	sum, err := etcdfile.Write(ctx, t, tables, file, etcdfile.Options{Temp: filepath.Dir(path)})
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		return 0, errors.Join(err, os.Remove(path))
	}
	return sum.Revision, nil
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
