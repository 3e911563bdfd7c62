package datadir

import (
	"errors"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// EventsFile has the events of the cluster. It is hidden, because earlier releases would take any
// other name for a file of another program.
const EventsFile = ".events"

// Events implements eventlog.File.
type Events struct{ dir *Dir }

// Events returns the file of events, which need not exist.
func (d *Dir) Events() Events { return Events{d} }

// Read returns nothing if there is no file.
func (e Events) Read() ([]byte, error) {
	f, err := e.dir.FS.Open(e.dir.Join(EventsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(f)
	return data, errors.Join(err, f.Close())
}

// Append creates the file if it is missing.
func (e Events) Append(data []byte, sync bool) error {
	if e.dir.volatile {
		return nil
	}
	if err := e.dir.CheckPresent(); err != nil {
		return err
	}
	f, err := e.dir.FS.OpenReadWrite(e.dir.Join(EventsFile), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	end := info.Size()
	if _, err = f.WriteAt(data, end); err == nil && sync {
		err = f.Sync()
	}
	if err == nil && end == 0 {
		err = e.dir.Sync(e.dir.Path)
	}
	return errors.Join(err, f.Close())
}

// Replace is atomic and durable.
func (e Events) Replace(data []byte) error { return e.dir.replaceFile(EventsFile, data) }

// Remove is for a new directory: `rm *` leaves the events of another cluster behind.
func (e Events) Remove() error {
	if !e.dir.exists(EventsFile) {
		return nil
	}
	return e.dir.FS.Remove(e.dir.Join(EventsFile))
}
