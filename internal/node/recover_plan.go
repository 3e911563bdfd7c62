package node

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// ReadReport describes the directory of a stopped node for recovery.NewPlan. It changes nothing.
func ReadReport(dir string) (r *recovery.Report, err error) {
	err = readStopped(dir, func(desc *description, e engine.Reader, logs shardLogs) error {
		r, err = (&directory{path: dir, fs: vfs.Default, desc: *desc}).survivorReport(e, logs)
		return err
	})
	return r, err
}

// ApplyPlan applies a plan to the directory of a stopped node. If it is killed, call it again: the
// node may not start until then. It does nothing if the plan has been applied.
func ApplyPlan(dir string, plan *recovery.Plan) error {
	return changeStopped(vfs.Default, dir, func(d *directory) error {
		id, err := withStores(d, func(e engine.Engine, log *raftlog.Log) (kv.NodeID, error) {
			return d.applyPlan(e, log, plan)
		})
		if err != nil {
			return err
		}
		return d.followMap(id)
	})
}

// applyPlan returns the ID of the directory's node.
func (d *directory) applyPlan(
	e engine.Engine, log *raftlog.Log, plan *recovery.Plan,
) (kv.NodeID, error) {
	r, err := d.survivorReport(e, logsOf(log))
	if err != nil {
		return 0, err
	}
	self := r.Identity.Node
	if done, err := plan.Check(e, r); done || err != nil {
		return self, err
	}
	return self, plan.Apply(e, log, &r.Identity, func(b engine.Batch) (err error) {
		if _, ok := plan.Shards[0].On(self); ok {
			err = markLeaseRepair(b)
		}
		return errors.Join(err, d.unmarkDiverged())
	})
}

// survivorReport returns the report of a node that is to stay in its cluster.
func (d *directory) survivorReport(e engine.Reader, logs shardLogs) (*recovery.Report, error) {
	if d.desc.isRecovering(e, logs) {
		return nil, d.desc.recovering(d.path)
	}
	r, err := d.desc.report(e, logs)
	if err != nil {
		return nil, err
	}
	_, r.Diverged = divergenceIn(d.fs, d.path)
	return r, nil
}

func (d *description) report(e engine.Reader, logs shardLogs) (*recovery.Report, error) {
	id, err := decidedIdentity(e)
	if err != nil {
		return nil, err
	}
	m, err := newestMap(e)
	if err != nil {
		return nil, err
	}
	if len(m.Nodes) == 0 { // each node adds its address when it starts
		for i, name := range d.founders() {
			m.Nodes = append(m.Nodes, placement.Node{ID: kv.NodeID(i + 1), Name: name})
		}
	}
	id.Name = d.Name
	r, err := recovery.ReadReport(id, m, e, logs)
	return &r, err
}
