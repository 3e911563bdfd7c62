package repair

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Disk is a stopped node's data without node.json, as the simulator has it. Its methods do to the
// engine and the log what the functions with their names do to a data directory.
type Disk struct {
	// FS has the log in its directory "log".
	FS     vfs.FS
	Engine engine.Engine
	// Name is the node's name. Founders are those of the cluster's first nodes, by their IDs.
	Name     string
	Founders []string
	// Time is when a command runs.
	Time time.Time
}

// Now implements sched.Clock.
func (d Disk) Now() time.Time { return d.Time }

func (d Disk) directory() *datadir.Dir {
	var shape strings.Builder
	shape.WriteString("nodes")
	for _, name := range d.Founders {
		shape.WriteString(" " + strconv.Quote(name))
	}
	desc := datadir.Description{Name: d.Name, Shape: shape.String()}
	return &datadir.Dir{FS: d.FS, Desc: desc, Clock: d}
}

// ReadReport describes the data. The report is nil if the node has none.
func (d Disk) ReadReport() (r *recovery.Report, err error) {
	err = datadir.ReadLogs(datadir.ReadOnlyFS{FS: d.FS}, "", func(logs datadir.Logs) error {
		r, err = survivorReport(d.directory(), d.Engine, logs)
		return err
	})
	if errors.Is(err, ErrNoData) {
		return nil, nil
	}
	return r, err
}

// ApplyPlan applies a recovery plan.
func (d Disk) ApplyPlan(plan *recovery.Plan) error {
	dir := d.directory()
	return dir.WithLog(func(log *raftlog.Log) error {
		_, err := applyPlan(dir, stores{engine: d.Engine, log: log}, plan)
		return err
	})
}

// Recover turns the node into a new cluster with an ID.
func (d Disk) Recover(cluster kv.ClusterID) error {
	dir := d.directory()
	dir.Desc.Recovering = cluster
	return dir.WithLog(func(log *raftlog.Log) error {
		s := stores{engine: d.Engine, log: log}
		_, err := recoverAlone(dir, s, func(string) error { return nil })
		return err
	})
}

// RecoverShards revives the replicas of shards that have lost their majority.
func (d Disk) RecoverShards(loss Loss) (found Survey, err error) {
	dir := d.directory()
	err = dir.WithLog(func(log *raftlog.Log) error {
		found, err = revive(dir, stores{engine: d.Engine, log: log}, loss)
		return err
	})
	return found, err
}

// Resume gives a revived system shard its map.
func (d Disk) Resume(newest *placement.Map) error {
	dir := d.directory()
	return dir.WithLog(func(log *raftlog.Log) error {
		_, err := Resume(dir, d.Engine, log, newest)
		return err
	})
}

// Check verifies the log, and the consistency of the contents.
func (d Disk) Check() ([]datadir.Problem, error) {
	c := &checker{fs: datadir.ReadOnlyFS{FS: d.FS}, engine: d.Engine}
	err := inOrder(c.checkLog, c.checkContents)
	if errors.Is(err, errTooManyProblems) {
		err = nil
	}
	return c.found, err
}
