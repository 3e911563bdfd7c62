package repair

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// ReadReport describes the directory of a stopped node for recovery.NewPlan. It changes nothing.
func ReadReport(dir string) (r *recovery.Report, err error) {
	err = datadir.ReadStopped(dir, func(d *datadir.Dir, e engine.Reader, logs datadir.Logs) error {
		r, err = survivorReport(d, e, logs)
		return err
	})
	return r, err
}

// ApplyPlan applies a plan to the directory of a stopped node. If it is killed, call it again: the
// node may not start until then. It does nothing if the plan has been applied.
func ApplyPlan(dir string, plan *recovery.Plan, opts ...Option) error {
	return datadir.WithLock(vfs.Default, dir, func(d *datadir.Dir) error {
		id, err := withCopy(d, opts, func(s stores) (kv.NodeID, error) {
			return applyPlan(d, s, plan)
		})
		if err != nil {
			return err
		}
		return recorded(d.FollowMap(id), d, "recovered by a plan")
	})
}

// applyPlan returns the ID of the directory's node.
func applyPlan(d *datadir.Dir, s stores, plan *recovery.Plan) (kv.NodeID, error) {
	r, err := survivorReport(d, s.engine, LogsOf(s.log))
	if err != nil {
		return 0, err
	}
	self := r.Identity.Node
	if done, err := plan.Check(s.engine, r); done || err != nil {
		return self, err
	}
	if err := s.keepCopy(); err != nil {
		return self, err
	}
	if err := errors.Join(d.LeaveToOperator(), d.RaiseFormat(formatFor(&plan.Map))); err != nil {
		return self, err
	}
	unmark := func(engine.Batch) error { return d.UnmarkDiverged() }
	return self, plan.Apply(s.engine, s.log, &r.Identity, unmark)
}

// survivorReport returns the report of a node that is to stay in its cluster.
func survivorReport(d *datadir.Dir, e engine.Reader, logs datadir.Logs) (*recovery.Report, error) {
	if isRecovering(&d.Desc, e, logs) {
		return nil, d.Desc.RecoveringError(d.Path)
	}
	r, err := report(&d.Desc, e, logs)
	if err != nil {
		return nil, err
	}
	_, r.Diverged = datadir.DivergenceFS(d.FS, d.Path)
	return r, nil
}

func report(d *datadir.Description, e engine.Reader, logs datadir.Logs) (*recovery.Report, error) {
	id, err := decidedIdentity(e)
	if err != nil {
		return nil, err
	}
	m, err := NewestMap(e)
	if err != nil {
		return nil, err
	}
	if len(m.Nodes) == 0 { // each node adds its address when it starts
		for i, name := range d.Founders() {
			m.Nodes = append(m.Nodes, placement.Node{ID: kv.NodeID(i + 1), Name: name})
		}
	}
	id.Name = d.Name
	r, err := recovery.ReadReport(id, m, e, logs)
	return &r, err
}

// formatFor returns the format of a directory into which a recovery writes a map.
func formatFor(m *placement.Map) int { return max(m.System.Format, feature.FormatMin) }
