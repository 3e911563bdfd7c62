package sim

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// Way is how a recovery went.
type Way string

// The ways of a recovery. It ends as WayRefused if no survivor has the system shard.
const (
	WayPlan    Way = "a plan"
	WayAlone   Way = "one node"
	WayInPlace Way = "in place"
	WayRefused Way = "refused"
)

// togetherTime is how long the survivors may run without the lost nodes.
const togetherTime = 3 * time.Second

// recover does what docs/guide/recover.md says. It reports whether the cluster goes on.
func (r *recoveryRun) recover() bool {
	together := r.chance(0.5)
	if together {
		r.faults.heal()
		r.runFor(togetherTime)
	}
	for _, t := range r.tenants {
		t.past.add(t.history.Ops)
		t.past.served, t.past.applied = t.servedKeys(), t.appliedVersions()
	}
	r.stopAll()
	way, carryOut := WayPlan, r.recoverByPlan
	if r.chance(0.2) {
		way, carryOut, together = WayAlone, r.recoverAlone, false
	}
	plan := carryOut()
	if plan == nil {
		way = WayRefused
	} else {
		for _, t := range r.tenants {
			if !together {
				t.past.served = nil
			}
			t.past.expect(plan, &t.history)
		}
	}
	r.trace.sayf("the recovery: %s", way)
	r.report.Recoveries = append(r.report.Recoveries, way)
	r.checkDisks()
	return plan != nil
}

// servedKeys returns the ranges of the shards that have a leader.
func (c *tenant) servedKeys() (served []kv.Range) {
	for _, s := range c.dataShards() {
		if l := c.leader(s.ID); l != nil && !l.Descriptor().HasGiven() {
			served = append(served, l.Descriptor().Range())
		}
	}
	return served
}

// readReports returns the reports of the survivors that have data.
func (r *recoveryRun) readReports() (reports []*recovery.Report) {
	for _, id := range r.order {
		if r.nodes[id].isBlank() {
			continue
		}
		report, err := r.nodes[id].stopped().ReadReport()
		if r.must(err); report == nil {
			continue
		}
		r.trace.sayf("%v reports %s", id, report.Encode())
		report, err = recovery.DecodeReport(report.Encode())
		r.must(err)
		reports = append(reports, report)
	}
	return reports
}

// makePlan names all members without a report as lost. The plan is nil if it is refused.
func (r *recoveryRun) makePlan() *recovery.Plan {
	all := r.readReports()
	if len(all) == 0 {
		return nil
	}
	var reports []*recovery.Report
	var lost []string
	for _, n := range recovery.NewestMap(all).Nodes {
		i := slices.IndexFunc(all, func(r *recovery.Report) bool { return r.Identity.Node == n.ID })
		if i < 0 {
			lost = append(lost, n.Name)
		} else if n.State != placement.NodeGone {
			reports = append(reports, all[i])
		}
	}
	plan, err := recovery.NewPlan(reports, lost, 0)
	if errors.Is(err, recovery.ErrNoSystemShard) {
		return nil
	}
	r.must(err)
	r.trace.sayf("the plan is %s", plan.Encode())
	plan, err = recovery.DecodePlan(plan.Encode())
	r.must(err)
	return plan
}

// recoverByPlan applies a plan on all survivors. At times the operator loses it halfway, and makes
// another: that must keep what the first one, which is returned, has promised.
func (r *recoveryRun) recoverByPlan() *recovery.Plan {
	plan := r.makePlan()
	if plan == nil {
		return nil
	}
	ids := slices.Sorted(maps.Keys(plan.Reports))
	for _, i := range r.rng.Perm(len(ids)) {
		r.interrupted(r.nodes[ids[i]], func(d repair.Disk) error { return d.ApplyPlan(plan) })
		if r.chance(0.1) {
			if r.recoverByPlan() == nil {
				r.failf("there is no second plan")
			}
			return plan
		}
	}
	r.keepSurvivors(plan)
	return plan
}

// recoverAlone goes on with any one node that has the system shard.
func (r *recoveryRun) recoverAlone() *recovery.Plan {
	reports := r.readReports()
	for _, i := range r.rng.Perm(len(reports)) {
		plan, err := recovery.NewPlanAlone(reports[i], 0)
		if errors.Is(err, recovery.ErrNoSystemShard) {
			continue
		}
		r.must(err)
		r.growth.id++
		r.interrupted(r.nodes[reports[i].Identity.Node], func(d repair.Disk) error {
			return d.Recover(r.growth.id)
		})
		r.keepSurvivors(plan)
		return plan
	}
	return nil
}

// keepSurvivors has the nodes of a plan start with their new maps, and all others never.
func (r *recoveryRun) keepSurvivors(plan *recovery.Plan) {
	for _, id := range r.order {
		n := r.nodes[id]
		if plan.Reports[id] == "" {
			r.lose(n)
			continue
		}
		report, err := n.stopped().ReadReport()
		r.must(err)
		n.kept = &report.Map
	}
	r.lost = nil
}

// stopped returns the node's disk, for the commands.
func (n *node) stopped() repair.Disk {
	d := repair.Disk{FS: n.fs, Engine: n.engine, Name: n.id.String()}
	d.Time = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC) // the real time would spoil a replay
	for _, id := range n.c.cfg.founders() {
		d.Founders = append(d.Founders, id.String())
	}
	return d
}

// interrupted runs a command on a node's disk. At times the power fails before one of its writes
// or syncs, and it runs again. It also fails after the command: all must be durable then.
func (r *recoveryRun) interrupted(n *node, command func(repair.Disk) error) {
	for {
		var images []store
		step := func() { images = append(images, n.crashed(r.faults.unsyncedPercent())) }
		d := n.stopped()
		d.Engine = steppedEngine{n.engine, step}
		d.FS = errorfs.Wrap(n.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
				step()
			}
			return nil
		}))
		if r.must(command(d)); len(images) == 0 || r.exact || r.chance(0.5) {
			n.store = n.crashed(0)
			return
		}
		// The first steps only open the log.
		i := max(r.rng.IntN(len(images)), r.rng.IntN(len(images)))
		r.trace.sayf("%v loses power before step %d of %d", n.id, i+1, len(images))
		n.store = images[i]
	}
}

// crashed returns what a crash would leave of the node's disk.
func (n *node) crashed(percent int) store {
	fs, err := n.image(percent)
	n.c.must(err)
	return store{fs, n.engine.(*memory.Engine).Crash(n.c.rng), n.directory}
}

// steppedEngine calls step before each flush. A crash then keeps any of the commits before it.
type steppedEngine struct {
	engine.Engine
	step func()
}

func (e steppedEngine) Flush() error {
	e.step()
	return e.Engine.Flush()
}

// isBlank reports whether the node has not run with its disk yet.
func (n *node) isBlank() bool {
	_, err := n.fs.Stat(logDir)
	return err != nil
}
