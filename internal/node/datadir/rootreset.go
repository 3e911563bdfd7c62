package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// RootReset is a file with the hash of a new password for root. The running node sets that, and
// removes the file. It implements auth.RootReset.
type RootReset struct{ path string }

// RootResetTimeout is how long a request is valid, so that one which a killed command has left does
// not undo a later password.
const RootResetTimeout = 30 * time.Second

// RootResetIn returns the request of a data directory. It is in the engine's folder, which stays
// private even if others may write to the directory.
func RootResetIn(dir string) RootReset {
	return RootReset{filepath.Join(dir, EngineDir, "ROOT-PASSWORD")}
}

// Begin writes a request.
func (r RootReset) Begin(hash []byte) error {
	const mode = 0o644 // the node may run as another user
	begun := r.path + unfinished
	if err := os.WriteFile(begun, hash, mode); err != nil {
		return err
	}
	if err := os.Chmod(begun, mode); err != nil {
		return err
	}
	return os.Rename(begun, r.path)
}

// Pending returns the hash of a valid request, or nil.
func (r RootReset) Pending() []byte {
	info, err := os.Stat(r.path)
	if err != nil || info.Size() == 0 || time.Since(info.ModTime()).Abs() > RootResetTimeout {
		return nil
	}
	hash, err := os.ReadFile(r.path)
	if err != nil {
		return nil
	}
	return hash
}

// HasEnded reports whether the request is gone.
func (r RootReset) HasEnded() bool {
	_, err := os.Stat(r.path)
	return errors.Is(err, fs.ErrNotExist)
}

// End removes the request.
func (r RootReset) End() error { return os.RemoveAll(r.path) }
