package node

import (
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/kv"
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

// read opens the log for reading.
func (d Disk) read(do func(*description, shardLogs) error) error {
	return readLogs(readOnlyFS{d.FS}, "", func(logs shardLogs) error {
		return do(&d.directory().desc, logs)
	})
}

// ReadContents describes the data.
func (d Disk) ReadContents() (found Contents, err error) {
	err = d.read(func(desc *description, logs shardLogs) error {
		r, err := readFullContents(desc, d.Engine, logs)
		found = r.Contents
		return err
	})
	return found, err
}

// Recover turns the node into a new cluster with an ID.
func (d Disk) Recover(cluster kv.ClusterID) error {
	dir := d.directory()
	dir.desc.Recovering = cluster
	_, err := dir.recoverWith(d.Engine, func(string) error { return nil })
	return err
}

// FindOrphans returns the copies of shards that have lost their majority.
func (d Disk) FindOrphans(loss Loss) (orphans []Orphan, err error) {
	err = d.read(func(desc *description, logs shardLogs) error {
		found, err := findOrphans(desc, d.Engine, logs, loss)
		orphans = found.Orphans
		return err
	})
	return orphans, err
}

// RecoverShards makes each chosen orphan the only copy of its shard.
func (d Disk) RecoverShards(loss Loss) error {
	_, err := d.directory().reviveWith(d.Engine, loss)
	return err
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

// Copies returns the node's copies of shards, also if it has none of the system shard.
func (d Disk) Copies() (copies []ShardCopy, err error) {
	err = d.read(func(desc *description, logs shardLogs) error {
		r, err := readCopies(desc, d.Engine, logs)
		copies = r.Shards
		if errors.Is(err, errNoData) {
			return nil
		}
		return err
	})
	return copies, err
}
