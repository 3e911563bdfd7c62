package faultfs

import (
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// PageCache is a disk behind Linux's page cache, which outlives processes. Writes are
// visible at once, and a sync writes the dirty pages to the disk. When that fails, the
// sync returns an error, once: the pages then count as clean and keep their contents,
// although the disk has other ones, and the next sync succeeds without writing them.
// ext4 and XFS do the same (Rebello et al., Can Applications Recover from fsync
// Failures?, USENIX ATC 2020).
//
// Names are durable at once. There are no locks: they end with the process.
type PageCache struct {
	vfs.FS
	disk *vfs.MemFS

	mu     sync.Mutex
	inodes map[string]*inode
	// failing is the part of the path for which the next sync fails, "" for none.
	failing string
}

// inode is a file that was opened for writing.
type inode struct {
	path         string
	cached, disk vfs.File
	dirty        map[int64]bool // by sector
}

const sectorBytes = 512

// NewPageCache returns an empty disk.
func NewPageCache() *PageCache { return newPageCache(vfs.NewCrashableMem()) }

func newPageCache(disk *vfs.MemFS) *PageCache {
	return &PageCache{FS: copyOf(disk), disk: disk, inodes: map[string]*inode{}}
}

func copyOf(disk *vfs.MemFS) *vfs.MemFS {
	return disk.CrashClone(vfs.CrashCloneCfg{
		UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(0, 0)),
	})
}

// FailSync makes the next sync fail of a file whose path contains files.
func (p *PageCache) FailSync(files string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failing = files
}

// LosePower returns the disk after a power loss at this moment. Of the dirty sectors it
// has those that rng chooses, or none if that is nil.
func (p *PageCache) LosePower(rng *rand.Rand) *PageCache {
	p.mu.Lock()
	defer p.mu.Unlock()
	left := copyOf(p.disk)
	for _, path := range slices.Sorted(maps.Keys(p.inodes)) {
		i := p.inodes[path]
		if rng == nil || len(i.dirty) == 0 {
			continue
		}
		f := must(left.OpenReadWrite(path, vfs.WriteCategoryUnspecified))
		for _, sector := range slices.Sorted(maps.Keys(i.dirty)) {
			if rng.IntN(2) == 0 {
				i.copySector(f, sector)
			}
		}
		_ = f.Close()
	}
	return newPageCache(left)
}

// copySector copies a cached sector to a file.
func (i *inode) copySector(to vfs.File, sector int64) {
	data := make([]byte, sectorBytes)
	n, err := i.cached.ReadAt(data, sector*sectorBytes)
	if err != nil && err != io.EOF {
		panic(err)
	}
	must(to.WriteAt(data[:n], sector*sectorBytes))
}

// must returns the value of an operation on a file in memory, which does not fail.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// at returns the inode of a path. The lock is held.
func (p *PageCache) at(path string) *inode {
	i := p.inodes[path]
	if i == nil {
		i = &inode{
			path:   path,
			cached: must(p.FS.OpenReadWrite(path, vfs.WriteCategoryUnspecified)),
			disk:   must(p.disk.OpenReadWrite(path, vfs.WriteCategoryUnspecified)),
			dirty:  map[int64]bool{},
		}
		p.inodes[path] = i
	}
	return i
}

// Create implements vfs.FS.
func (p *PageCache) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f, err := p.FS.Create(name, category)
	if err != nil {
		return nil, err
	}
	must(p.disk.Create(name, category))
	delete(p.inodes, name)
	return &cachedFile{File: f, cache: p, inode: p.at(name)}, nil
}

// OpenReadWrite implements vfs.FS.
func (p *PageCache) OpenReadWrite(
	name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption,
) (vfs.File, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f, err := p.FS.OpenReadWrite(name, category, opts...)
	if err != nil {
		return nil, err
	}
	return &cachedFile{File: f, cache: p, inode: p.at(name)}, nil
}

// both calls do for the names in the cache and on the disk.
func (p *PageCache) both(do func(vfs.FS) error) error {
	if err := do(p.FS); err != nil {
		return err
	}
	return do(p.disk)
}

// Rename implements vfs.FS.
func (p *PageCache) Rename(from, to string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := p.inodes[from]
	delete(p.inodes, from)
	delete(p.inodes, to)
	if i != nil {
		i.path, p.inodes[to] = to, i
	}
	return p.both(func(files vfs.FS) error { return files.Rename(from, to) })
}

// Link implements vfs.FS.
func (p *PageCache) Link(from, to string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.both(func(files vfs.FS) error { return files.Link(from, to) }); err != nil {
		return err
	}
	p.inodes[to] = p.at(from)
	return nil
}

// Remove implements vfs.FS.
func (p *PageCache) Remove(name string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.inodes, name)
	return p.both(func(files vfs.FS) error { return files.Remove(name) })
}

// RemoveAll implements vfs.FS.
func (p *PageCache) RemoveAll(name string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.inodes, func(path string, _ *inode) bool {
		return path == name || strings.HasPrefix(path, name+"/")
	})
	return p.both(func(files vfs.FS) error { return files.RemoveAll(name) })
}

// MkdirAll implements vfs.FS.
func (p *PageCache) MkdirAll(dir string, perm os.FileMode) error {
	return p.both(func(files vfs.FS) error { return files.MkdirAll(dir, perm) })
}

// ReuseForWrite implements vfs.FS.
func (p *PageCache) ReuseForWrite(
	from, to string, category vfs.DiskWriteCategory,
) (vfs.File, error) {
	if err := p.Rename(from, to); err != nil {
		return nil, err
	}
	return p.OpenReadWrite(to, category)
}

// Lock implements vfs.FS.
func (p *PageCache) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// Unwrap implements vfs.FS.
func (p *PageCache) Unwrap() vfs.FS { return p.FS }

// cachedFile is a file that is open for writing.
type cachedFile struct {
	vfs.File
	cache *PageCache
	inode *inode
	// position is the offset of Write.
	position int64
}

// Write implements vfs.File.
func (f *cachedFile) Write(b []byte) (int, error) {
	n, err := f.File.Write(b)
	f.soil(f.position, n)
	f.position += int64(n)
	return n, err
}

// WriteAt implements vfs.File.
func (f *cachedFile) WriteAt(b []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(b, offset)
	f.soil(offset, n)
	return n, err
}

func (f *cachedFile) soil(offset int64, n int) {
	f.cache.mu.Lock()
	defer f.cache.mu.Unlock()
	for at := offset / sectorBytes; at*sectorBytes < offset+int64(n); at++ {
		f.inode.dirty[at] = true
	}
}

// Sync implements vfs.File.
func (f *cachedFile) Sync() error { return f.SyncData() }

// SyncTo implements vfs.File.
func (f *cachedFile) SyncTo(int64) (fullSync bool, err error) { return false, nil }

// SyncData implements vfs.File.
func (f *cachedFile) SyncData() error {
	p := f.cache
	p.mu.Lock()
	defer p.mu.Unlock()
	dirty := f.inode.dirty
	f.inode.dirty = map[int64]bool{}
	if p.failing != "" && strings.Contains(f.inode.path, p.failing) {
		p.failing = ""
		return &os.PathError{Op: "fdatasync", Path: f.inode.path, Err: syscall.EIO}
	}
	for _, sector := range slices.Sorted(maps.Keys(dirty)) {
		f.inode.copySector(f.inode.disk, sector)
	}
	return nil
}
