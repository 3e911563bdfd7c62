package takeover

import (
	"crypto/rand"
	"os"
	"sync"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/backup/etcddir"
	"github.com/miruvor/miruvor/internal/core/lifecycle"
)

// ownData is this member's data of etcd. The others ask about it while it is being read.
type ownData struct {
	*etcddir.Dir
	data atomic.Pointer[lifecycle.EtcdData]
	// secret is that of this process, and admitted has the hash of each other member's, by its ID.
	// See tailQuestion.
	secret   string
	admitted sync.Map
	// callers have asked since the last round.
	callers chan *lifecycle.EtcdState
}

const callersMax = 64

func newOwnData(from *etcddir.Dir) *ownData {
	o := &ownData{Dir: from, secret: rand.Text()}
	o.callers = make(chan *lifecycle.EtcdState, callersMax)
	o.data.Store(&lifecycle.EtcdData{Reading: true})
	return o
}

// state returns a copy of the description.
func (o *ownData) state() *lifecycle.EtcdState {
	state := o.State
	state.Data = new(*o.data.Load())
	return &state
}

func (o *ownData) queueCaller(caller *lifecycle.EtcdState) {
	select {
	case o.callers <- caller:
	default: // it asks again in its next round
	}
}

// miss notes that the member can't catch up with the log that ends at a position.
func (o *ownData) miss(end lifecycle.EtcdPosition) {
	data := o.state().Data
	data.Missed = end
	o.data.Store(data)
}

// examine stages the snapshot of the own data, and reads it. If that fails, the member can still
// take the data of another.
func (r *rounds) examine() {
	r.own.data.Store(&lifecycle.EtcdData{Reading: true})
	var data *lifecycle.EtcdData
	err := r.dir.stageSnapshot(func(to *os.File) (err error) {
		data, err = r.own.Examine(to, r.cfg.Timers.Settings().LeaseTTLMin())
		return err
	})
	if r.isOwnStaged = err == nil; err != nil {
		r.cfg.Logger.Warn("can't read the data of etcd", "error", err)
		data = &lifecycle.EtcdData{Unreadable: err.Error()}
	}
	r.own.data.Store(data)
}

// stageAnew deletes what is staged.
func (d directory) stageAnew() error {
	if err := d.settle(); err != nil {
		return err
	}
	return os.Mkdir(d.staged(), 0o700)
}

// stageSnapshot replaces what is staged by a snapshot.
func (d directory) stageSnapshot(write func(*os.File) error) error {
	if err := d.stageAnew(); err != nil {
		return err
	}
	return writeFile(d.staged(snapshotFile), write)
}
