package takeover

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/node/datadir"
)

// deletedFile is in a datadir.EtcdDir that an operator has deleted, and the node has made again.
const deletedFile = ".deleted"

// remakeEtcdDir makes a deleted folder again, or a sidecar would restore over later writes.
func (d directory) remakeEtcdDir() error {
	if d.has(datadir.EtcdDir, "snap") {
		return nil
	}
	member := directory{path: d.join(datadir.EtcdDir)}
	if err := os.MkdirAll(member.path, 0o700); err != nil {
		return err
	}
	if err := member.mark(deletedFile, ""); err != nil {
		return err
	}
	return errors.Join(d.makeEtcdDir(), syncPath(d.path))
}

// wasEtcdDirDeleted stays true over restarts, which may come before the member is added again.
func (d directory) wasEtcdDirDeleted() bool {
	return !d.has(datadir.EtcdDir, "snap") || d.has(datadir.EtcdDir, deletedFile)
}

// satisfySidecars makes a node's directory pass for that of an etcd with data. Sidecars delete
// any other, or restore a backup over it. A deleted folder stays so until the node has started.
func (d directory) satisfySidecars() error {
	if !d.has(datadir.DescriptionFile) || !d.has(datadir.FenceFile) ||
		!d.has(datadir.EtcdDir, "snap") || datadir.HoldsEtcd(d.path) {
		return nil
	}
	if err := os.MkdirAll(d.join(datadir.EtcdDir, "wal"), 0o700); err != nil {
		return err
	}
	if d.hasValidator() {
		for _, part := range datadir.Placeholders {
			if err := d.writePlaceholder(part); err != nil {
				return err
			}
		}
	}
	return syncPath(d.join(datadir.EtcdDir))
}

// hasValidator reports whether Gardener's etcd-backup-restore, which opens etcd's files, checks
// the directory. It leaves a file beside it, except on a member that it has just added; there its
// name for the directory tells. Elsewhere a script might copy a placeholder as a backup.
func (d directory) hasValidator() bool {
	return d.has("..", "safe_guard") || filepath.Base(d.path) == "new.etcd"
}

func (d directory) writePlaceholder(part string) error {
	if d.has(part) {
		return nil
	}
	unfinished := d.join(datadir.EtcdDir, ".placeholder")
	if err := writeFile(unfinished, func(file *os.File) error {
		_, err := file.Write(datadir.Placeholder(part))
		return err
	}); err != nil {
		return err
	}
	return d.rename(unfinished, d.join(part))
}

// removePlaceholders deletes those that a restore has not overwritten.
func (d directory) removePlaceholders() error {
	dir := &datadir.Dir{Path: d.path, FS: vfs.Default}
	for _, part := range datadir.Placeholders {
		if dir.IsPlaceholder(part) {
			if err := d.remove(part); err != nil {
				return err
			}
		}
	}
	return nil
}
