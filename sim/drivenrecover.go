package sim

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
)

// Recovery is the result of Cluster.Recover.
type Recovery struct {
	Way Way
	// Reports are those of the nodes that go on, from before the recovery.
	Reports []*recovery.Report
	// Plan is nil for WayInPlace and WayRefused.
	Plan *recovery.Plan
}

// ForgetLeaders lets the terms so far have other leaders, as after a revert of the nodes.
func (d *Cluster) ForgetLeaders() { d.c.forgetTerms() }

// IsLost reports whether a recovery has gone on without the node. It never starts again.
func (n *Node) IsLost() bool { return n.n.gone }

// Recover goes on without some nodes. No process must run. If WayInPlace leaves a shard without a
// majority, it uses a plan, as the command advises.
func (d *Cluster) Recover(way Way, lost []*Node) Recovery {
	r := &recoveryRun{cluster: d.c}
	for _, n := range lost {
		r.lose(n.n)
	}
	done := Recovery{Way: way, Reports: r.readReports()}
	switch {
	case way == WayAlone:
		done.Plan = r.recoverAlone()
	case way == WayPlan || !r.recoverInPlace(done.Reports):
		done.Way, done.Plan = WayPlan, r.recoverByPlan()
	}
	if done.Way != WayInPlace && done.Plan == nil {
		done.Way = WayRefused
	}
	done.Reports = slices.DeleteFunc(done.Reports, func(report *recovery.Report) bool {
		return d.Node(report.Identity.Node).IsLost()
	})
	r.forgetTerms()
	d.Messages, r.shards, r.every = nil, *r.newestMap(), nil
	return done
}

// recoverInPlace runs miruvor recover --lost on all survivors, and then does what the start of the
// one with the system shard does. It reports whether the default tenant's shards go on.
func (r *recoveryRun) recoverInPlace(reports []*recovery.Report) bool {
	var loss repair.Loss
	for _, id := range r.lost {
		loss.Nodes = append(loss.Nodes, id.String())
	}
	isLeftOut := func(s repair.Orphan) bool { return !s.Chosen && !s.ID.IsTenant() }
	for _, id := range r.order {
		found, err := r.nodes[id].stopped().RecoverShards(loss)
		if err != nil || slices.ContainsFunc(found.Orphans, isLeftOut) {
			return false
		}
	}
	newest := r.newestMap()
	return !slices.ContainsFunc(r.order, func(id kv.NodeID) bool {
		return r.resumeSystem(r.nodes[id], newest, reports) != nil
	})
}

func (r *recoveryRun) resumeSystem(n *node, newest *placement.Map, all []*recovery.Report) error {
	suspended, err := recovery.IsSuspended(n.engine)
	if n.c.must(err); !suspended {
		return nil
	}
	isLost := func(id kv.NodeID) bool { return slices.Contains(r.lost, id) }
	for _, other := range all {
		err := recovery.CheckSurvivor(&other.Map, newest, isLost)
		if err != nil && other.Identity.Node != n.id {
			return err
		}
	}
	err = n.stopped().Resume(newest)
	n.kept = n.storedMap()
	return err
}
