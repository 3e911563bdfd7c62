package repair

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// Owner is the node that a data directory belongs to.
type Owner struct {
	Name    string
	Cluster kv.ClusterID
}

// OwnerOf returns the owner of a data directory. It returns kv.ErrInvalid if dir is no
// data directory or in use, and kv.ErrCorrupt if its description is damaged.
func OwnerOf(dir string) (Owner, error) {
	desc, err := datadir.ReadDescription(vfs.Default, dir)
	if err == nil && desc == nil {
		if err = datadir.RefuseForeign(vfs.Default, dir); !errors.Is(err, kv.ErrCorrupt) {
			err = datadir.NoDescriptionError(dir)
		}
	}
	if err != nil {
		return Owner{}, err
	}
	return Owner{Name: desc.Name, Cluster: desc.Cluster}, datadir.CheckUnlocked(vfs.Default, dir)
}

// SetAside renames a data directory that no process uses, and returns the new path,
// beside the old one. If it can't be renamed, as a mount point or one with other programs' files,
// the node's files move to a hidden directory in it. The next node there starts without data.
func SetAside(dir string) (to string, err error) { return SetAsideFS(vfs.Default, dir) }

// Rebuild is SetAside, and makes the next node in dir join peers, whatever its settings say.
func Rebuild(dir string, peers []string) (to string, err error) {
	d := &datadir.Dir{Path: filepath.Clean(dir), FS: vfs.Default}
	was, err := os.Stat(d.Path)
	if err != nil {
		return "", datadir.Explain(dir, err)
	}
	if to, err = SetAside(dir); err != nil {
		return "", err
	}
	if err := d.LeavePeers(peers, was); err != nil {
		return to, fmt.Errorf("%s is now %s, but its node needs --join %s: %w", dir, to,
			strings.Join(peers, ","), err)
	}
	return to, nil
}

// SetAsideFS is SetAside on any file system.
func SetAsideFS(files vfs.FS, dir string) (to string, err error) {
	if err := datadir.CheckUnlocked(files, dir); err != nil {
		return "", err
	}
	d := &datadir.Dir{Path: filepath.Clean(dir), FS: files}
	if to, err = datadir.AsideName(files, d.Path+".aside"); err != nil {
		return "", err
	}
	d.KeepPrivate(slog.New(slog.DiscardHandler)) // for as long as it is kept
	if d.MustStay() {
		return d.SetContentsAside()
	}
	if err := files.Rename(d.Path, to); err != nil {
		if to, err2 := d.SetContentsAside(); err2 == nil {
			return to, nil
		}
		return "", fmt.Errorf("data: %w", err)
	}
	return to, d.Sync(files.PathDir(d.Path))
}
