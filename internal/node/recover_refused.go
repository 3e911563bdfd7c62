package node

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Earlier versions marked a directory as recovering before they checked it. If they then
// refused it, they had changed nothing else, and the mark means nothing.

// isRecoveryRefused reports whether err says that a directory can't be recovered. No
// step of a recovery leads to that.
func isRecoveryRefused(err error) bool {
	return errors.Is(err, recovery.ErrNoSystemShard) || errors.Is(err, errNoData)
}

// isRecovering reports whether a recovery may have changed the directory, and is not
// finished.
func (d *description) isRecovering(e engine.Reader, logs shardLogs) bool {
	if d.Recovering == 0 {
		return false
	}
	_, _, err := d.planAlone(e, logs)
	return !isRecoveryRefused(err)
}

// unmarkRecovery removes the mark of a recovery, if there is one.
func (d *directory) unmarkRecovery() error {
	if d.desc.Recovering == 0 {
		return nil
	}
	d.desc.Recovering = 0
	return d.describe()
}

// unmarkRefusedRecovery removes the mark of a refused recovery from a stopped node's
// directory. It leaves all other directories, and their errors, to the start.
func unmarkRefusedRecovery(files vfs.FS, dir string) error {
	if desc, _ := readDescription(files, dir); desc == nil || desc.Recovering == 0 {
		return nil
	}
	if _, err := ReadContents(dir); !isRecoveryRefused(err) {
		return nil
	}
	return changeStopped(files, dir, (*directory).unmarkRecovery)
}
