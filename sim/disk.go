package sim

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
	"github.com/miruvor/miruvor/internal/testing/mutant"
)

// disk is a node's log writer in virtual time. Like raftlog.Writer it appends all
// queued saves and syncs them once; it installs a snapshot before it appends its
// record. Each of these steps is a separate event, so that a crash can come between any
// two.
type disk struct {
	node  *node
	queue []job
	busy  bool
	stage stage
	// stalledUntil is when a stall ends.
	stalledUntil Time
	// steps are the pending steps in a driven cluster, which does them one by one, and
	// none while stalled is set.
	steps   []func()
	stalled bool
	// flushTakes is the time that the flush after a split takes in a driven cluster.
	flushTakes time.Duration
	// syncTakes is the time of a sync there.
	syncTakes time.Duration
	// began is the start of the current group, and took the time of the slowest since measure.
	began Time
	took  time.Duration
	room  health.Room
}

// job is a save, and the thread to notify when it is done. The zero job only makes the log write.
type job struct {
	save   replica.Save
	thread *thread
}

func (d *disk) submit(j job) {
	d.queue = append(d.queue, j)
	d.start()
}

// start takes the next group of jobs: all before the next snapshot install, which
// begins a new group.
func (d *disk) start() {
	if d.busy || len(d.queue) == 0 {
		return
	}
	d.busy, d.began = true, d.node.c.now
	d.after(5*time.Microsecond, func() {
		n := 1
		for n < len(d.queue) && d.queue[n].save.Install == nil {
			n++
		}
		group := d.queue[:n:n]
		d.queue = d.queue[n:]
		d.install(group)
	})
}

func (d *disk) install(group []job) {
	in := group[0].save.Install
	if in == nil {
		d.append(group)
		return
	}
	if err := in.Commit(); err != nil {
		d.node.c.failf("%v: install a snapshot: %v", d.node.id, err)
	}
	d.stage = installed
	if d.node.c.faults.crashWriter(d.node, 20) {
		return
	}
	d.node.note("install", uint64(group[0].save.Record.Shard), group[0].save.Record.Reset.Index)
	d.after(200*time.Microsecond, func() { d.append(group) })
}

func (d *disk) append(group []job) {
	group = slices.DeleteFunc(group, func(j job) bool { return j.thread == nil })
	records := make([]raftlog.Record, len(group))
	for i, j := range group {
		records[i] = j.save.Record
	}
	d.node.c.probe.appends(d.node, records)
	d.stage = appended
	if err := d.node.log.Append(records); err != nil {
		d.node.c.failf("%v: append to the log: %v", d.node.id, err)
	}
	if d.node.c.faults.crashWriter(d.node, 1) {
		return
	}
	d.node.note("append", uint64(len(group)), 0)
	if mutant.Is(mutant.AckBeforeSync) { // the other half is in package replica
		d.tellSaved(group)
	}
	if d.syncTakes > 0 {
		d.node.whenRunning(d.syncTakes, func() { d.sync(group) })
		return
	}
	if c := d.node.c; c.cfg.Sync > 0 {
		d.node.after(d.latency(0)+c.between(c.cfg.Sync/2, c.cfg.Sync), func() { d.sync(group) })
		return
	}
	d.after(300*time.Microsecond, func() { d.sync(group) })
}

func (d *disk) sync(group []job) {
	if err := d.node.log.Sync(); err != nil {
		d.node.c.failf("%v: sync the log: %v", d.node.id, err)
	}
	d.node.note("sync", uint64(len(group)), 0)
	if !mutant.Is(mutant.AckBeforeSync) {
		d.tellSaved(group)
	}
	d.busy, d.stage = false, atRest
	d.took = max(d.took, time.Duration(d.node.c.now-d.began), time.Microsecond)
	d.start()
}

// tellSaved tells the workers that their saves are on the disk.
func (d *disk) tellSaved(group []job) {
	for _, j := range group {
		j.thread.post(input{saved: j.save.Replica})
	}
}

// after does a step that takes around mean on a healthy disk.
func (d *disk) after(mean time.Duration, do func()) {
	if d.node.c.driven != nil {
		d.steps = append(d.steps, do)
		return
	}
	d.node.after(d.latency(mean), do)
}

// step does the next step, and reports whether there was one.
func (d *disk) step() bool {
	if len(d.steps) == 0 || d.stalled || d.node.suspended || d.node.state == down {
		return false
	}
	do := d.steps[0]
	d.steps = d.steps[1:]
	do()
	return true
}

// latency draws the duration of a step, around mean on a healthy disk.
func (d *disk) latency(mean time.Duration) time.Duration {
	c := d.node.c
	t := c.around(mean)
	if stall := time.Duration(d.stalledUntil - c.now); stall > 0 {
		t += stall
	}
	return t
}
