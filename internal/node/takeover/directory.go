package takeover

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/node/datadir"
)

// What datadir.TakeoverDir and datadir.StagingDir hold, besides datadir.EtcdDir.
const (
	recordFile   = "takeover.json"
	snapshotFile = "snapshot.db"
	// nodeDir has the restored node until it moves into the data directory.
	nodeDir = "node"
	// replacedDir has the node that was there before. It is replacingDir until it is complete.
	replacedDir  = "replaced"
	replacingDir = "replacing"
)

// nodeParts are the files of a node.
var nodeParts = []string{
	datadir.LogDir, datadir.EngineDir, datadir.DivergedFile, datadir.ForcedFile,
	datadir.AuthFile, datadir.FoundersFile, datadir.DescriptionFile,
}

const fenceText = `Miruvor uses this directory. This file keeps etcd from starting in it, with old
data or none. See "Go back to etcd" in docs/guide/take-over.md of Miruvor.
`

// directory is a data directory. Its changes are durable when they return.
type directory struct {
	path         string
	beforeRename func() error
}

func (d directory) join(parts ...string) string {
	return filepath.Join(d.path, filepath.Join(parts...))
}

func (d directory) staged(parts ...string) string {
	return d.join(datadir.StagingDir, filepath.Join(parts...))
}

func (d directory) has(parts ...string) bool {
	_, err := os.Lstat(d.join(parts...))
	return err == nil
}

func (d directory) readDescription() (*datadir.Description, error) {
	return datadir.ReadDescription(vfs.Default, d.path)
}

func (d directory) withLock(do func() error) error {
	lock, err := datadir.Lock(vfs.Default, d.path)
	if err != nil {
		return err
	}
	return errors.Join(do(), lock.Close())
}

// commit gives up etcd's data for what is staged. Call settle next.
func (d directory) commit() error {
	if err := d.fence(); err != nil {
		return err
	}
	return d.rename(d.join(datadir.EtcdDir), d.staged(datadir.EtcdDir))
}

// settle completes a takeover that is committed, and deletes one that is not.
func (d directory) settle() error {
	if _, err := os.Lstat(d.staged(datadir.EtcdDir)); errors.Is(err, fs.ErrNotExist) {
		return os.RemoveAll(d.staged())
	} else if err != nil {
		return err
	}
	for _, step := range []func() error{d.moveNodeOut, d.moveNodeIn, d.makeEtcdDir, d.keepStaged} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (d directory) moveNodeOut() error {
	if d.has(datadir.StagingDir, replacedDir) {
		return nil
	}
	if err := os.MkdirAll(d.staged(replacingDir), 0o700); err != nil {
		return err
	}
	if err := syncPath(d.staged()); err != nil {
		return err
	}
	if err := d.moveNode(d.path, d.staged(replacingDir)); err != nil {
		return err
	}
	return d.rename(d.staged(replacingDir), d.staged(replacedDir))
}

func (d directory) moveNodeIn() error {
	if err := d.moveNode(d.staged(nodeDir), d.path); err != nil {
		return err
	}
	return os.RemoveAll(d.staged(nodeDir))
}

func (d directory) moveNode(from, to string) error {
	for _, part := range nodeParts {
		path := filepath.Join(from, part)
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := d.rename(path, filepath.Join(to, part)); err != nil {
			return err
		}
	}
	return nil
}

// keepStaged ends a takeover. What the one before has kept gets a number.
func (d directory) keepStaged() error {
	kept := d.join(datadir.TakeoverDir)
	older, err := datadir.AsideName(vfs.Default, kept)
	if err == nil && older != kept {
		err = d.rename(kept, older)
	}
	if err != nil {
		return err
	}
	return d.rename(d.staged(), kept)
}

// makeEtcdDir creates the empty directories that etcd's runbooks move away, or copy a database to.
func (d directory) makeEtcdDir() error {
	return os.MkdirAll(d.join(datadir.EtcdDir, "snap"), 0o700)
}

func (d directory) fence() error { return d.mark(datadir.FenceFile, fenceText) }

// mark creates a file, unless it exists.
func (d directory) mark(name, text string) error {
	if d.has(name) {
		return nil
	}
	return errors.Join(os.WriteFile(d.join(name), []byte(text), 0o600), syncPath(d.path))
}

// remove deletes a file, if it exists.
func (d directory) remove(parts ...string) error {
	if !d.has(parts...) {
		return nil
	}
	path := d.join(parts...)
	return errors.Join(os.Remove(path), syncPath(filepath.Dir(path)))
}

func (d directory) rename(from, to string) error {
	if d.beforeRename != nil {
		if err := d.beforeRename(); err != nil {
			return err
		}
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(syncPath(filepath.Dir(to)), syncPath(filepath.Dir(from)))
}

// syncPath makes the names in a directory survive a crash.
func syncPath(dir string) error { return (&datadir.Dir{FS: vfs.Default}).Sync(dir) }

// writeFile creates a file that only its owner can read, and syncs it after write.
func writeFile(path string, write func(*os.File) error) error {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(write(file), file.Sync(), file.Close())
}
