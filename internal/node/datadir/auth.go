package datadir

import "fmt"

// AuthFile exists while the node knows that authentication is enabled. Its replica of the system
// shard may lag behind that.
const AuthFile = "AUTH"

// HadAuth reports whether AuthFile exists.
func (d *Dir) HadAuth() bool { return d.exists(AuthFile) }

// NoteAuth creates AuthFile durably, or removes it.
func (d *Dir) NoteAuth(enabled bool) error {
	switch {
	case enabled == d.HadAuth():
		return nil
	case enabled:
		return d.replaceFile(AuthFile, nil)
	}
	if err := d.FS.Remove(d.Join(AuthFile)); err != nil {
		return fmt.Errorf("data: %w", err)
	}
	return nil
}
