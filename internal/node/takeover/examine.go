package takeover

import (
	"errors"
	"os"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/backup/etcddir"
	"github.com/miruvor/miruvor/internal/core/lifecycle"
)

// ownData is this member's data of etcd. The others ask about it while it is being read.
type ownData struct {
	*etcddir.Dir
	// contents and err are set before isRead.
	contents *etcddir.Contents
	err      error
	isRead   atomic.Bool
}

// examine stages the snapshot of the data, and reads it. It reports whether that has succeeded. If
// not, the member can still take the data of another.
func (o *ownData) examine(dir directory) bool {
	o.err = dir.stageSnapshot(func(to *os.File) (err error) {
		o.contents, err = o.Examine(to)
		return err
	})
	o.isRead.Store(true)
	return o.err == nil
}

// state describes the data, with the hashes of some spans.
func (o *ownData) state(spans []lifecycle.EtcdSpan) *lifecycle.EtcdState {
	state := o.State
	switch {
	case !o.isRead.Load():
		state.Data = &lifecycle.EtcdData{Reading: true}
	case o.err != nil:
		state.Data = &lifecycle.EtcdData{Unreadable: o.err.Error()}
	default:
		state.Data = o.contents.Data(spans)
	}
	return &state
}

// stageAnew deletes what is staged.
func (d directory) stageAnew() error { return errors.Join(d.settle(), os.Mkdir(d.staged(), 0o700)) }

// stageSnapshot replaces what is staged by a snapshot.
func (d directory) stageSnapshot(write func(*os.File) error) error {
	if err := d.stageAnew(); err != nil {
		return err
	}
	return writeFile(d.staged(snapshotFile), write)
}
