package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/lazy"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/storage/fsync"
)

// keptFiles are a node's snapshots of keys that a follower or a tenant's restore has replaced:
//
//	before-start-over[-TENANT-shard-ID]-REVISION[.NUMBER][.KIND].db
//
// NUMBER tells apart the files of one revision.
type keptFiles struct {
	node string
	// mu is held while files are listed, named or removed, and not while one is written. Without a
	// data directory, dir is empty until the first file.
	mu  sync.Mutex
	dir string
	// listed has the files, oldest first.
	listed atomic.Pointer[[]keptFile]
}

type keptFile struct {
	path    string
	tenant  string
	shard   kv.ShardID
	keep    follow.Keep
	written time.Time
}

var keptName = lazy.Regexp(
	`^before-start-over(?:-?(.*)-shard-(\d+))?-[\d.]+(\.[a-z.]+)$`)

var keptEndings = []string{
	follow.KeepAlways: ".db", follow.KeepRecent: ".compacted.db", follow.KeepUsers: ".users.db",
	follow.KeepReplaced: ".replaced.db",
}

// A node has at most so many files of each tenant. Recent ones replace the oldest of their kind.
const (
	keptRecentMax = 3
	keptAlwaysMax = 8
)

// keptPart is the pattern for the names of files that are being written.
const keptPart = "before-start-over*.part"

// newKeptFiles removes what a crash has left unfinished.
func newKeptFiles(dir, node string) *keptFiles {
	if whole, err := filepath.Abs(dir); err == nil && dir != "" {
		dir = whole // whoever is told a path does not know the node's working directory
	}
	entries, _ := os.ReadDir(dir) // a failure shows when a file is saved
	for _, e := range entries {
		if unfinished, _ := filepath.Match(keptPart, e.Name()); unfinished {
			_ = os.Remove(filepath.Join(dir, e.Name())) // it only takes space
		}
	}
	return &keptFiles{dir: dir, node: node}
}

// run notices the files that the operator deletes, until ctx ends.
func (k *keptFiles) run(ctx context.Context) {
	for ok := true; ok; ok = sched.AwaitBeat(ctx, time.Second) {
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
		match := keptName().FindStringSubmatch(e.Name())
		info, err := e.Info()
		if match == nil || err != nil || !slices.Contains(keptEndings, match[3]) {
			continue
		}
		shard, _ := strconv.ParseUint(match[2], 10, 32) // none is the default tenant's
		f := keptFile{path: filepath.Join(k.dir, e.Name()), tenant: match[1]}
		f.shard = kv.ShardID(shard)
		f.written, f.keep = info.ModTime(), follow.Keep(slices.Index(keptEndings, match[3]))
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

// keptKind says whose keys a file has, and for how long.
type keptKind struct {
	shard kv.ShardID
	// owner is nil for the default tenant.
	owner *auth.TenantSettings
	keep  follow.Keep
}

// includes reports whether a file is of this kind. A restore gives a tenant another shard, so the
// files of replaced keys go by its name.
func (kind keptKind) includes(f keptFile) bool {
	if kind.keep == follow.KeepReplaced && kind.owner != nil {
		return f.keep == kind.keep && f.tenant == kind.owner.Name
	}
	return f.keep == kind.keep && f.shard == kind.shard
}

// ownerOf returns a tenant's settings, or nil for the default tenant.
func (s *Server) ownerOf(id kv.ShardID) *auth.TenantSettings {
	shard := s.node.ShardMap().Shard(id)
	if shard == nil || shard.Tenant == nil {
		return nil
	}
	t := shard.Tenant
	return &auth.TenantSettings{
		Name: t.Name, Prefix: t.Prefix, QuotaBytes: t.QuotaBytes, Share: t.Share,
		Cluster: s.node.Standing().Cluster, ID: t.ID,
	}
}

// saveReplaced implements online.Config.Save.
func (s *Server) saveReplaced(
	ctx context.Context, id kv.ShardID, opts etcdfile.Options,
) (string, error) {
	shards, err := s.node.TenantShards(ctx, false)
	if err != nil {
		return "", err
	}
	s.kept.trimDeleted(shards)
	t, err := s.node.Tenant(ctx, id)
	if err != nil {
		return "", err
	}
	return s.kept.save(ctx, t, keptKind{id, s.ownerOf(id), follow.KeepReplaced}, opts)
}

// trimDeleted leaves all deleted tenants together as many files of replaced keys as one may have.
func (k *keptFiles) trimDeleted(existing []kv.TenantShard) {
	k.mu.Lock()
	defer k.mu.Unlock()
	files := slices.DeleteFunc(k.list(), func(f keptFile) bool {
		return f.keep != follow.KeepReplaced ||
			slices.ContainsFunc(existing, func(t kv.TenantShard) bool { return t.Name == f.tenant })
	})
	for _, f := range files[:max(len(files)-keptRecentMax, 0)] {
		_ = os.Remove(f.path) // the next restore tries again
	}
}

// save writes a tenant to a file, and says where that is. It sets Temp and Owner of opts.
func (k *keptFiles) save(
	ctx context.Context, t kv.Tenant, kind keptKind, opts etcdfile.Options,
) (string, error) {
	part, err := k.begin(kind)
	if err != nil {
		return "", err
	}
	defer func() { _ = os.Remove(part.Name()) }() // unless it is renamed
	opts.Temp.Dir, opts.Owner = filepath.Dir(part.Name()), kind.owner
	rev, err := writeSnapshot(ctx, t, part, opts)
	if err = errors.Join(err, part.Sync(), part.Close()); err != nil {
		return "", err
	}
	return k.finish(part.Name(), kind, rev)
}

// begin creates an unfinished file, if the tenant may have another.
func (k *keptFiles) begin(kind keptKind) (_ *os.File, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.dir == "" {
		if k.dir, err = os.MkdirTemp("", "miruvor-kept-"); err != nil {
			return nil, err
		}
	}
	if earlier := k.like(kind); kind.keep == follow.KeepAlways && len(earlier) >= keptAlwaysMax {
		return nil, fmt.Errorf("%s has %d files like %s, the maximum; move or delete some", k.node,
			len(earlier), earlier[0].path)
	}
	return os.CreateTemp(k.dir, keptPart)
}

// finish gives a file its name, and removes those that it replaces.
func (k *keptFiles) finish(part string, kind keptKind, rev kv.Revision) (_ string, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	defer k.list()
	earlier, path := k.like(kind), k.freePath(kind, rev)
	// The files are ordered by their times, so these must ascend whatever the clock does.
	if n := len(earlier); n > 0 && earlier[n-1].written.After(time.Now()) {
		if err := os.Chtimes(part, time.Time{}, earlier[n-1].written.Add(time.Second)); err != nil {
			return "", err
		}
	}
	if err := errors.Join(os.Rename(part, path), fsync.Dir(vfs.Default, k.dir)); err != nil {
		return "", err
	}
	for ; kind.keep != follow.KeepAlways && len(earlier) >= keptRecentMax; earlier = earlier[1:] {
		err = errors.Join(err, os.Remove(earlier[0].path))
	}
	return path + " on " + k.node, err
}

func (k *keptFiles) like(kind keptKind) []keptFile {
	return slices.DeleteFunc(k.list(), func(f keptFile) bool { return !kind.includes(f) })
}

func (k *keptFiles) freePath(kind keptKind, rev kv.Revision) string {
	stem, end := filepath.Join(k.dir, "before-start-over"), keptEndings[kind.keep]
	if kind.owner != nil {
		stem += "-" + kind.owner.Name
	}
	if kind.shard != kv.DefaultTenant {
		stem += fmt.Sprintf("-shard-%d", uint64(kind.shard))
	}
	stem += fmt.Sprintf("-%d", int64(rev))
	for path, number := stem+end, 2; ; number++ {
		if _, err := os.Stat(path); err != nil {
			return path
		}
		path = fmt.Sprintf("%s.%d%s", stem, number, end)
	}
}

// writeSnapshot writes a tenant's keys to a file, for miruvor restore or etcd.
func writeSnapshot(
	ctx context.Context, t kv.Tenant, file *os.File, opts etcdfile.Options,
) (kv.Revision, error) {
	tables, err := auth.ReadTables(ctx, t)
	if err != nil {
		return 0, err
	}
	sum, err := etcdfile.Write(ctx, t, tables, file, opts)
	return sum.Revision, err
}
