package node

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"log/slog"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

const (
	fileDescription = "node.json"
	fileLock        = "LOCK"
	dirEngine       = "engine"
	dirLog          = "log"
	// dirEtcd is where etcd keeps its data.
	dirEtcd = "member"
	// unfinished is the suffix of a file that is being written.
	unfinished = ".new"
)

// descriptionBytesMax is far more than a description takes.
const descriptionBytesMax = 1 << 20

// A directory has the format member.Format if its engine is Pebble, else formatEngine:
// programs that support only Pebble refuse it instead of creating a new engine there.
// Once a node has joined or left the cluster, it is formatNodes: earlier versions would
// take the members from the configuration.
const (
	formatEngine = member.Format + 1
	formatNodes  = formatEngine + 1
	formatMax    = formatNodes
)

// description is the content of node.json: enough to refuse a directory before anything
// in it is changed.
type description struct {
	Format  int          `json:"format"`
	Cluster kv.ClusterID `json:"cluster,string"`
	Name    string       `json:"name"`
	Shape   string       `json:"shape"`
	// Node is the node's ID if the shard map lists the members. It is 0 as long as no
	// node has joined or left, since then the configuration lists them.
	Node kv.NodeID `json:"node,omitempty"`
	// Engine is the storage engine, "" for Pebble.
	Engine storage.Name `json:"engine,omitempty"`
	// Restored is set if the cluster started from a backup.
	Restored *restored `json:"restored,omitempty"`
	// Recovering is the new cluster ID of an unfinished recovery, 0 if there is none.
	Recovering kv.ClusterID `json:"recovering,omitempty,string"`
	// Sum is a checksum of the other fields; files of earlier versions have none.
	Sum string `json:"sum,omitempty"`
}

// directory is an open data directory. With DurabilityMemory it has no path and no
// lock.
type directory struct {
	path string
	fs   vfs.FS
	lock io.Closer
	desc description
}

// openDirectory locks the directory and checks that it fits c, which prepareRename has
// returned. It changes nothing in a directory that it refuses. A new one needs a call of
// assign.
func openDirectory(c Config) (d *directory, isNew bool, err error) {
	fresh := describeNew(c, c.Cluster.id())
	if c.Durability == DurabilityMemory {
		if c.Dir != "" {
			err = refuseEtcdData(c.hooks.fs, c.Dir)
		}
		return &directory{path: "memory", fs: vfs.NewMem(), desc: fresh}, true, err
	}
	if err := unmarkRefusedRecovery(c.hooks.fs, c.Dir); err != nil {
		return nil, false, err
	}
	found, err := readOwnDescription(c)
	if err != nil {
		return nil, false, err
	}
	d = &directory{path: c.Dir, fs: c.hooks.fs, desc: fresh}
	if found != nil {
		d.desc = *found
	}
	if err := d.prepare(c.Logger); err != nil {
		return nil, false, err
	}
	return d, found == nil, nil
}

// assign records durably to which cluster and node the directory belongs.
func (d *directory) assign(c Config, to *lifecycle.Description, isNew bool) error {
	if !isNew && d.desc.Cluster == to.Cluster && d.desc.Node == to.Node {
		return nil
	}
	if d.desc.Cluster, d.desc.Node = to.Cluster, to.Node; to.Node != 0 {
		if !c.Cluster.MayFound { // its settings may list other nodes than the founders
			c.Cluster.Members = []Member{{Name: c.Name}}
		}
		d.desc.Format, d.desc.Shape = formatNodes, c.Cluster.shape()
	}
	if d.lock == nil {
		return nil // in memory
	}
	return d.describe()
}

// describeNew describes a new directory of c's node.
func describeNew(c Config, cluster kv.ClusterID) description {
	d := description{
		Format: member.Format, Cluster: cluster, Name: c.Name, Shape: c.Cluster.shape(),
	}
	if name := cmp.Or(c.Engine, storage.Default); name != storage.Pebble {
		d.Format, d.Engine = formatEngine, name
	}
	return d
}

// checkEngine refuses a directory whose engine this program was built without.
func (d *description) checkEngine(dir string) error {
	if d.engine().Check() != nil {
		return kv.Invalid("data: %s holds data of %s, which this program was built without; "+
			"build it with: go build -tags %[2]s", dir, d.engine())
	}
	return nil
}

// engine returns the name of the storage engine.
func (d *description) engine() storage.Name { return cmp.Or(d.Engine, storage.Pebble) }

// readOwnDescription returns the directory's description, nil if the directory is new.
// It refuses one that contradicts c.
func readOwnDescription(c Config) (*description, error) {
	found, err := readDescription(c.hooks.fs, c.Dir)
	switch {
	case err != nil:
		return nil, err
	case found == nil:
		return nil, refuseForeign(c.hooks.fs, c.Dir)
	}
	return found, cmp.Or(refuseEtcdData(c.hooks.fs, c.Dir), found.matches(c),
		refuseDiverged(c.hooks.fs, c.Dir))
}

// prepare creates the directory if it is missing, locks it, and makes it private.
func (d *directory) prepare(log *slog.Logger) (err error) {
	if err := d.make(); err != nil {
		return explain(d.path, err)
	}
	if d.lock, err = lockDirectory(d.fs, d.path); err != nil {
		return err
	}
	d.keepPrivate(log)
	return nil
}

func lockDirectory(files vfs.FS, dir string) (io.Closer, error) {
	lock, err := files.Lock(files.PathJoin(dir, fileLock))
	if err != nil {
		return nil, explainLock(dir, err)
	}
	return lock, nil
}

func (d *directory) join(part string) string { return d.fs.PathJoin(d.path, part) }

// readDescription returns nil if the directory has no description.
func readDescription(files vfs.FS, dir string) (*description, error) {
	path := files.PathJoin(dir, fileDescription)
	f, err := files.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, explain(dir, err)
	}
	data, err := io.ReadAll(io.LimitReader(f, descriptionBytesMax))
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, kv.Invalid("data: %s: %v", path, err)
	}
	d, err := decodeDescription(data)
	if err != nil {
		return nil, fmt.Errorf("%w: %s at offset 0: %v", kv.ErrCorrupt, path, err)
	}
	return d, nil
}

// decodeDescription refuses a description that differs in any byte from the one
// written.
func decodeDescription(data []byte) (*description, error) {
	var d description
	if err := json.Unmarshal(data, &d); err != nil {
		return nil, err
	}
	if d.Format > formatMax {
		return &d, nil // of a newer version, which knows how to check it
	}
	if again, err := d.encode(d.Sum != ""); err != nil || !bytes.Equal(again, data) {
		return nil, errors.Join(errors.New("it fails its checksum"), err)
	}
	return &d, nil
}

// encode returns the file's content, with a checksum or, as in earlier versions,
// without.
func (d description) encode(sum bool) ([]byte, error) {
	d.Sum = ""
	data, err := json.MarshalIndent(d, "", "  ")
	if err == nil && sum {
		d.Sum = fmt.Sprintf("%08x", crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)))
		data, err = json.MarshalIndent(d, "", "  ")
	}
	return append(data, '\n'), err
}

func (d *description) matches(c Config) error {
	shape := c.Cluster.shape()
	switch {
	case d.Format > formatMax:
		return d.newer(c.Dir)
	case !d.Restored.whole():
		return d.unfinished(c.Dir)
	case d.Recovering != 0:
		return d.recovering(c.Dir)
	case d.Node == 0 && d.Shape != shape:
		return kv.Invalid("data: %s was created with %s; the options say %s. They only "+
			"describe a new cluster: start with what it was created with, and then use `miruvor "+
			"shard` or `miruvor node` to change it; or give another directory",
			c.Dir, readable(d.Shape), readable(shape))
	case c.Engine != "" && d.engine() != c.Engine:
		return kv.Invalid("storage-engine: %s holds data of %s, not of %s; start the node with "+
			"%[2]s, or have a new directory get the data from the other nodes",
			c.Dir, d.engine(), c.Engine)
	}
	return d.checkEngine(c.Dir)
}

func (d *description) recovering(dir string) error {
	return kv.Invalid("data: the recovery of %s was not finished; run miruvor recover again", dir)
}

func (d *description) newer(dir string) error {
	return kv.Invalid("data: %s has format %d, this version understands up to %d; "+
		"it was written by a newer version", dir, d.Format, formatMax)
}

// refuseForeign keeps a node out of a directory that holds something else.
func refuseForeign(files vfs.FS, dir string) error {
	names, err := listOwn(files, dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return explain(dir, err)
	}
	// Empty parts may be separate volumes, mounted for a new node.
	isPart := func(name string) bool { return name == dirLog || name == dirEngine }
	others := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return (isPart(name) || name == dirEtcd) && isEmptyDir(files, files.PathJoin(dir, name))
	})
	if slices.ContainsFunc(others, isPart) &&
		slices.Contains(names, dirLog) && slices.Contains(names, dirEngine) {
		return fmt.Errorf("%w: data: %s at offset 0: the file is missing",
			kv.ErrCorrupt, files.PathJoin(dir, fileDescription))
	}
	if err := refuseEtcdData(files, dir); err != nil {
		return err
	}
	for _, name := range others {
		if name != fileLock && name != fileDescription+unfinished {
			return kv.Invalid("data: %s holds %q but no %s, so it is not a node's data directory: "+
				"give an empty directory, or one that does not exist", dir, name, fileDescription)
		}
	}
	return nil
}

// refuseEtcdData refuses a directory with data of etcd in it. Runbooks for etcd put a restored
// snapshot there, and a node that ignored it would serve the data from before the restore.
func refuseEtcdData(files vfs.FS, dir string) error {
	path := files.PathJoin(dir, dirEtcd)
	if _, err := files.Stat(path); err != nil || isEmptyDir(files, path) {
		return nil
	}
	return kv.Invalid("data: %s holds the data of an etcd, in %s, which the node would not read. "+
		"To use that data, give its snapshot (etcdctl snapshot save) to miruvor restore, with a "+
		"new data directory. To start without it, move %[2]s away", dir, path)
}

// make creates the directory durably. An existing one may be from a process that was
// killed before it synced it.
func (d *directory) make() error {
	if _, err := d.fs.Stat(d.join(fileDescription)); err == nil {
		return d.sync(d.path)
	}
	there := d.path
	for d.fs.PathDir(there) != there {
		if _, err := d.fs.Stat(there); err == nil {
			break
		}
		there = d.fs.PathDir(there)
	}
	if err := d.fs.MkdirAll(d.path, 0o700); err != nil {
		return err
	}
	made := true
	for dir := d.path; d.fs.PathDir(dir) != dir; dir = d.fs.PathDir(dir) {
		made = made && dir != there
		// An existing parent may belong to others, so that this user can't sync it.
		if err := d.sync(d.fs.PathDir(dir)); err != nil && made {
			return err
		}
	}
	return nil
}

// followMap records durably that the shard map lists the cluster's members.
func (d *directory) followMap(self kv.NodeID) error {
	if d.desc.Node != 0 {
		return nil
	}
	d.desc.Format, d.desc.Node = formatNodes, self
	if d.lock == nil {
		return nil // in memory
	}
	return d.describe()
}

// describe writes node.json atomically, also if the node crashes.
func (d *directory) describe() error {
	data, err := d.desc.encode(true)
	if err != nil {
		return fmt.Errorf("data: %w", err)
	}
	begun := d.join(fileDescription + unfinished)
	f, err := d.fs.Create(begun, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("data: %w", err)
	}
	_, err = f.Write(data)
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = d.fs.Rename(begun, d.join(fileDescription))
	}
	if err != nil {
		return errors.Join(fmt.Errorf("data: %w", err), d.fs.Remove(begun))
	}
	return d.sync(d.path)
}

// sync makes the names in a directory survive a crash.
func (d *directory) sync(path string) error {
	f, err := d.fs.OpenDir(path)
	if err != nil {
		return fmt.Errorf("data: %w", err)
	}
	return errors.Join(f.Sync(), f.Close())
}

// has reports whether a part of the directory has files in it.
func (d *directory) has(part string) bool {
	names, err := listOwn(d.fs, d.join(part))
	return err == nil && len(names) > 0
}

// complete refuses a directory that has lost its log or its engine. Without its log a
// node would break the promises it made as a voter, without its engine it would lose
// data. A new directory gets the log first, then the engine, and groups in the log
// last.
func (d *directory) complete() error {
	hasLog, hasEngine := d.has(dirLog), d.has(dirEngine)
	switch {
	case hasEngine && !hasLog:
		return d.incomplete("an engine", "log")
	case hasLog && !hasEngine:
		groups, _, err := raftlog.Inspect(d.fs, d.join(dirLog))
		if err == nil && len(groups) > 0 {
			err = d.incomplete("a log", "engine")
		}
		return err
	}
	return nil
}

func (d *directory) incomplete(there, gone string) error {
	return fmt.Errorf("%w: data: %s has %s but no %s that belongs to it",
		kv.ErrCorrupt, d.path, there, gone)
}

// Close releases the lock.
func (d *directory) Close() error {
	if d.lock == nil {
		return nil
	}
	return d.lock.Close()
}
