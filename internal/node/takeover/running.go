package takeover

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"slices"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// running implements node.Takeover.
type running struct {
	dir    directory
	record atomic.Pointer[record]
	// forced is Options.ForceNewCluster.
	forced bool
}

func newRunning(dir directory, rec record, forced bool) *running {
	r := &running{dir: dir, forced: forced}
	r.record.Store(&rec)
	return r
}

var errNoSnapshot = errors.New("it no longer has the snapshot. To join its cluster, start with " +
	"an empty directory. To replace its data, stop it and restore it too")

// Answer implements node.Takeover.
func (r *running) Answer(asked []byte) ([]byte, error) {
	var q question
	switch rec, err := r.record.Load(), json.Unmarshal(asked, &q); {
	case err != nil:
		return nil, err
	case rec.Takeover == nil && !rec.Founded:
		return nil, errors.New("it runs without data of etcd")
	case q.Token == "":
		return json.Marshal(rec.answer)
	case q.Token != rec.Token || !r.dir.has(datadir.TakeoverDir, snapshotFile):
		return nil, errNoSnapshot
	}
	file, err := os.Open(r.dir.join(datadir.TakeoverDir, snapshotFile))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	chunk := make([]byte, chunkBytes)
	n, err := file.ReadAt(chunk, q.Offset)
	if n > 0 && errors.Is(err, io.EOF) {
		err = nil
	}
	return chunk[:n], err
}

// Finish implements node.Takeover. It marks the directory. After a takeover it adds etcd's learners
// to the cluster, and deletes the snapshot once no member needs it.
func (r *running) Finish(ctx context.Context, n *node.Node) error {
	if err := r.markDirectory(); err != nil {
		return err
	}
	rec := *r.record.Load()
	rec.Founded = true
	r.record.Store(new(rec))
	if rec.Takeover == nil {
		return nil
	}
	if rec.Self == rec.Takeover.Source && !rec.LearnersAdded {
		if !repeat(ctx, func() bool { return addLearners(ctx, n, &rec) }) {
			return nil
		}
		rec.LearnersAdded = true
		if err := r.dir.writeRecord(datadir.TakeoverDir, &rec); err != nil {
			return err
		}
		r.record.Store(&rec)
	}
	isNeedless := func() bool {
		return !r.dir.has(datadir.TakeoverDir, snapshotFile) || allVotersRun(ctx, n)
	}
	if !repeat(ctx, isNeedless) {
		return nil
	}
	return r.dir.remove(datadir.TakeoverDir, snapshotFile)
}

func (r *running) markDirectory() error {
	err := r.dir.fence()
	if err == nil {
		err = r.dir.remakeEtcdDir()
	}
	if err == nil {
		err = r.dir.satisfySidecars()
	}
	if err == nil && r.forced {
		err = r.dir.mark(datadir.ForcedFile, "")
	}
	return err
}

// addLearners reports whether all are added. Each tells its name when it joins.
func addLearners(ctx context.Context, n *node.Node, rec *record) bool {
	for _, m := range rec.Takeover.Members {
		if !m.Learner {
			continue
		}
		_, err := n.AddLearner(ctx, "", m.Peer)
		if err != nil && !errors.Is(err, kv.ErrNodeExists) {
			return false
		}
	}
	return true
}

func allVotersRun(ctx context.Context, n *node.Node) bool {
	status, err := n.Status(ctx)
	return err == nil && status.Ready && !slices.ContainsFunc(status.Nodes,
		func(other kv.NodeStatus) bool { return !other.Connected && !other.Learner })
}

// repeat calls done until it returns true. It reports false if ctx ends first.
func repeat(ctx context.Context, done func() bool) bool {
	for ctx.Err() == nil && !done() {
		pause(ctx, roundPause)
	}
	return ctx.Err() == nil
}
