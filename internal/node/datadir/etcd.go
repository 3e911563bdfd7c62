package datadir

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
)

// The parts of a data directory in which a node runs in the place of etcd. Package takeover writes
// them.
const (
	// EtcdDir is where etcd keeps its data, and where its runbooks put a restored snapshot.
	EtcdDir = "member"
	// FenceFile keeps etcd from starting, which takes it for the directory of a version 2 proxy.
	FenceFile = "proxy"
	// ForcedFile exists while each start has --force-new-cluster.
	ForcedFile = "FORCED"
	// StrictFile keeps IsStrict true. Only releases 0.3.0 and 0.4.0 have written it.
	StrictFile = "STRICT"
	// PeerTLSFile exists if peers need their certificates at http URLs too.
	PeerTLSFile = "PEER-TLS"
	// TakeoverDir has what the last takeover has kept. StagingDir is that of an unfinished one.
	TakeoverDir = "takeover"
	StagingDir  = TakeoverDir + unfinished
)

func isOfTakeover(name string) bool {
	return name == EtcdDir || name == FenceFile || name == ForcedFile || name == StrictFile ||
		name == PeerTLSFile || strings.HasPrefix(name, TakeoverDir)
}

// IsStrict reports whether a node has run in a directory by the rules of miruvor start, as miruvor
// etcd did up to 0.2.0. The same flags must not let more callers in after an upgrade.
func IsStrict(dir string) bool {
	d := &Dir{Path: dir, FS: vfs.Default}
	return d.exists(StrictFile) ||
		d.exists(DescriptionFile) && !d.exists(FenceFile) && !d.exists(EtcdDir)
}

func (d *Dir) exists(part string) bool {
	_, err := d.FS.Stat(d.Join(part))
	return err == nil
}

// HoldsEtcd reports whether a directory has data of etcd that is not completely taken over.
func HoldsEtcd(dir string) bool { return RefuseEtcdData(vfs.Default, dir) != nil }

// RefuseEtcdData refuses a directory with data of etcd in it. A node that ignored a restored
// snapshot would serve the data from before the restore.
func RefuseEtcdData(files vfs.FS, dir string) error {
	for _, parent := range []string{dir, files.PathJoin(dir, StagingDir)} {
		if d := (&Dir{Path: parent, FS: files}); d.hasEtcdFiles() {
			return kv.Invalid("data: %s holds the data of an etcd, in %s. To take it over, start "+
				"with miruvor etcd and etcd's flags, or give its snapshot to miruvor restore. To "+
				"start without it, move %[2]s away", dir, d.Join(EtcdDir))
		}
	}
	return nil
}

// hasEtcdFiles reports whether EtcdDir may hold more than empty directories and placeholders.
func (d *Dir) hasEtcdFiles() bool {
	if !d.exists(EtcdDir) {
		return false
	}
	folders, err := List(d.FS, d.Join(EtcdDir))
	for _, folder := range folders {
		folder = path.Join(EtcdDir, folder)
		isEtcds := func(name string) bool { return !d.IsPlaceholder(path.Join(folder, name)) }
		names, err := List(d.FS, d.Join(folder))
		if err != nil || slices.ContainsFunc(names, isEtcds) {
			return true
		}
	}
	return err != nil && !errors.Is(err, fs.ErrNotExist)
}
