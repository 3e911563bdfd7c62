package node

import (
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/kv"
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
}

func (d Disk) directory() *directory {
	shape := "nodes " + strings.Join(d.Founders, " ")
	return &directory{fs: d.FS, desc: description{Name: d.Name, Shape: shape}}
}

// ReadReport describes the data. The report is nil if the node has none.
func (d Disk) ReadReport() (r *recovery.Report, err error) {
	err = readLogs(readOnlyFS{d.FS}, "", func(logs shardLogs) error {
		r, err = d.directory().survivorReport(d.Engine, logs)
		return err
	})
	if errors.Is(err, errNoData) {
		return nil, nil
	}
	return r, err
}

// ApplyPlan applies a recovery plan.
func (d Disk) ApplyPlan(plan *recovery.Plan) error {
	dir := d.directory()
	return dir.withLog(func(log *raftlog.Log) error {
		_, err := dir.applyPlan(d.Engine, log, plan)
		return err
	})
}

// Recover turns the node into a new cluster with an ID.
func (d Disk) Recover(cluster kv.ClusterID) error {
	dir := d.directory()
	dir.desc.Recovering = cluster
	return dir.withLog(func(log *raftlog.Log) error {
		_, err := dir.recoverAlone(d.Engine, log, func(string) error { return nil })
		return err
	})
}

// Check verifies the log, and the consistency of the contents.
func (d Disk) Check() ([]Problem, error) {
	c := &checker{fs: readOnlyFS{d.FS}, engine: d.Engine}
	err := inOrder(c.checkLog, c.checkContents)
	if errors.Is(err, errTooManyProblems) {
		err = nil
	}
	return c.found, err
}
