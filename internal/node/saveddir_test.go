package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

const savedDirPath = "/data/n1"

// savedDir is the data directory of a node that has ended, with all that the node had
// acknowledged.
type savedDir struct {
	name   string
	shards int
	// files has the files of the data directory, by their path in it.
	files map[string][]byte
	// older are the files at earlier times. foreign are the files of another node,
	// which got other values of the same lengths.
	older   []map[string][]byte
	foreign map[string][]byte
	want    map[string]string
	last    kv.Revision
}

func savedDirConfig(fs vfs.FS, shards int) Config {
	bounds := replica.DefaultBounds()
	bounds.LogKeepEntries, bounds.LogKeepBytes = 10, 1<<10
	return Config{
		Name: "n1", Dir: savedDirPath, Listen: "127.0.0.1:0", Cluster: Cluster{Shards: shards},
		hooks: testHooks{fs: fs, bounds: bounds, memtableBytes: 64 << 10, segmentBytes: 64 << 10},
	}
}

// saveDirs returns directories of nodes that were killed and of nodes that were
// stopped, with one shard and with several.
func saveDirs(t *testing.T) []*savedDir {
	t.Helper()
	var list []*savedDir
	counts := []int{3, 1}
	if !suite.Long() {
		counts = counts[:1]
	}
	for _, shards := range counts {
		killed, stopped := runAndSave(t, shards, 9)
		strange, strangeStopped := runAndSave(t, shards, 10)
		killed.foreign, stopped.foreign = strange.files, strangeStopped.files
		list = append(list, killed, stopped)
	}
	return list
}

// runAndSave runs a node until it has tables on several levels, and segments in use and
// spare ones. The seed decides on values, not on their lengths.
func runAndSave(t *testing.T, shards int, seed uint64) (killed, stopped *savedDir) {
	t.Helper()
	disk := vfs.NewCrashableMem()
	n, err := Start(savedDirConfig(disk, shards))
	if err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	if err := becomeReady(ctx, n); err != nil {
		t.Fatal(err)
	}
	e := savedDir{shards: shards, want: map[string]string{}}
	rng := rand.New(rand.NewPCG(9, 9))
	text := rand.New(rand.NewPCG(seed, seed))
	for i := range 900 {
		key := string([]byte{byte(rng.IntN(256)), byte(rng.IntN(3))})
		value := fmt.Sprint(i, " ", randomText(text, rng.IntN(1500)))
		resp, err := kv.Put(ctx, n, kv.PutRequest{Key: []byte(key), Value: []byte(value)})
		if err == nil && i == 600 {
			err = n.engine.Flush()
		}
		if err != nil {
			t.Fatal(err)
		}
		e.want[key], e.last = value, resp.Revision
		if i%200 == 150 {
			e.older = append(e.older, readFiles(t, kill(disk)))
		}
	}
	killed, stopped = new(savedDir), new(savedDir)
	*killed, *stopped = e, e
	killed.name, killed.files = "killed", readFiles(t, kill(disk))
	if err := n.Stop(ctx); err != nil {
		t.Fatal(err)
	}
	stopped.name, stopped.files = "stopped", readFiles(t, disk)
	return killed, stopped
}

// kill returns the disk as a killed process leaves it.
func kill(disk *vfs.MemFS) *vfs.MemFS {
	return disk.CrashClone(vfs.CrashCloneCfg{
		UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1)),
	})
}

func randomText(rng *rand.Rand, n int) string {
	b := make([]byte, n)
	for i := range b {
		b[i] = 'a' + byte(rng.IntN(26))
	}
	return string(b)
}

// readFiles returns the files of a data directory, by their path in it.
func readFiles(t *testing.T, fs vfs.FS) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	for _, dir := range []string{"", datadir.LogDir, datadir.EngineDir} {
		names, err := fs.List(fs.PathJoin(savedDirPath, dir))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			path := fs.PathJoin(savedDirPath, dir, name)
			if info, err := fs.Stat(path); err != nil || info.IsDir() {
				continue
			}
			f, err := fs.Open(path)
			if err != nil {
				t.Fatal(err)
			}
			data, err := io.ReadAll(f)
			if err = errors.Join(err, f.Close()); err != nil {
				t.Fatal(err)
			}
			files[fs.PathJoin(dir, name)] = data
		}
	}
	return files
}

// diskWith returns a disk with these files in the data directory.
func diskWith(t *testing.T, files map[string][]byte) *vfs.MemFS {
	t.Helper()
	fs := vfs.NewMem()
	for _, dir := range []string{"", datadir.LogDir, datadir.EngineDir} {
		if err := fs.MkdirAll(fs.PathJoin(savedDirPath, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for name, data := range files {
		f, err := fs.Create(fs.PathJoin(savedDirPath, name), vfs.WriteCategoryUnspecified)
		if err == nil {
			_, err = f.Write(bytes.Clone(data))
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return fs
}

// kindOf returns the kind of a file: its name without the number.
func kindOf(name string) string {
	kind := strings.TrimLeft(name[strings.LastIndex(name, "/")+1:], "0123456789")
	for _, prefix := range []string{"marker.manifest", "marker.format", "MANIFEST", "OPTIONS"} {
		if strings.HasPrefix(kind, prefix) {
			kind = prefix
		}
	}
	dir, _, _ := strings.Cut(name, "/")
	return dir + " " + kind
}

// reopen starts a node on the disk and reads everything. refused is the error if the
// node did not start, wrong if it returned other data than it had acknowledged.
func (e *savedDir) reopen(ctx context.Context, disk vfs.FS) (refused, wrong error) {
	n, err := Start(savedDirConfig(disk, e.shards))
	if err != nil {
		return err, nil
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = n.Stop(ctx)
	}()
	if err := becomeReady(ctx, n); err != nil {
		return err, nil
	}
	resp, err := n.Range(ctx, kv.RangeRequest{Range: kv.PrefixRange(nil)})
	if err != nil {
		return err, nil
	}
	return nil, e.compare(&resp)
}

func (e *savedDir) compare(resp *kv.RangeResponse) error {
	got := map[string]string{}
	for _, pair := range resp.KVs {
		got[string(pair.Key)] = string(pair.Value)
	}
	for key, value := range e.want {
		if got[key] != value {
			return fmt.Errorf("key %x is %.10q, want %.10q", key, got[key], value)
		}
	}
	if len(got) != len(e.want) || resp.Revision < e.last {
		return fmt.Errorf("%d keys at revision %d, want %d at %d", len(got), resp.Revision,
			len(e.want), e.last)
	}
	return nil
}
