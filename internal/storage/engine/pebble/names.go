package pebble

import "github.com/cockroachdb/pebble/v2/vfs"

// OpenDir implements vfs.FS.
func (n *recordingFS) OpenDir(name string) (vfs.File, error) {
	f, err := n.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return openedDir{File: f, name: name, events: n.events}, nil
}

// openedDir is a directory whose names are made durable. After a sync that failed Pebble
// would panic at some places, and go on at others.
type openedDir struct {
	vfs.File
	name   string
	events *events
}

// Sync implements vfs.File. It does not return after a failure.
func (d openedDir) Sync() error {
	err := d.File.Sync()
	if err != nil {
		d.events.Fatalf("sync of the directory %s: %v", d.name, err)
	}
	return err
}
