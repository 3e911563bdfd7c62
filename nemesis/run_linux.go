package main

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/history"
	"github.com/miruvor/miruvor/internal/testing/history/drive"
)

// run is a cluster under load, and a schedule of faults.
type run struct {
	config clusterConfig
	time   time.Duration
	pause  time.Duration
	// out receives a line for each event.
	out io.Writer

	cluster *faultyCluster
	history *history.History
	load    *load
	tenants tenants
	sampler sampler
	machine machine

	// ended is the time when the load ended.
	ended time.Duration

	mu       sync.Mutex
	done     []doneStep
	notes    []note
	problems []*history.Problem
}

// doneStep is a finished step of the schedule.
type doneStep struct {
	step
	began, healed time.Duration
	// recovered is the time after it until all nodes served and each shard could be
	// written.
	recovered time.Duration
	// failed says that a problem was found during the step.
	failed bool
}

// note is a line of the log.
type note struct {
	at   time.Duration
	text string
}

func (r *run) fail(err error) {
	p := &history.Problem{At: r.history.Now(), Text: err.Error()}
	r.mu.Lock()
	r.problems = append(r.problems, p)
	r.mu.Unlock()
	r.observe("PROBLEM: %v", err)
}

func (r *run) observe(format string, args ...any) {
	n := note{r.history.Now(), fmt.Sprintf(format, args...)}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notes = append(r.notes, n)
	fmt.Fprintf(r.out, "%8.1fs  %s\n", n.at.Seconds(), n.text)
}

func (r *run) problemCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.problems)
}

func (r *run) startCluster() error {
	r.history = history.New()
	r.history.LeaseSlack = r.leaseSlack()
	cl, err := startCluster(r.config, func(p *process, err error) {
		r.fail(fmt.Errorf("%s has ended by itself: %w", p.name, err))
	})
	if err != nil {
		return err
	}
	r.cluster = newFaultyCluster(cl, r.history, r.observe)
	return nil
}

// do runs the load and the schedule, and collects the problems.
func (r *run) do(ctx context.Context) error {
	if err := r.startCluster(); err != nil {
		return err
	}
	cl := r.cluster.cluster
	defer func() { _ = cl.close() }()
	if err := cl.awaitReady(ctx, readyMax); err != nil {
		return err
	}
	r.tenants.run, r.cluster.tenants = r, &r.tenants
	if err := r.tenants.start(ctx); err != nil {
		return err
	}
	r.load = &load{
		cluster: cl, history: r.history, seed: r.config.seed, pause: r.pause, user: cl.root,
	}
	if err := r.load.start(ctx); err != nil {
		return err
	}
	r.observe("load begins")
	sampled, stopSampling := context.WithCancel(ctx)
	r.sampler = sampler{cluster: cl, history: r.history}
	var sampling sync.WaitGroup
	sampling.Go(func() { r.sampler.run(sampled) })
	sampling.Go(func() {
		if err := r.machine.run(sampled, r.history, r.config.dir); err != nil {
			r.fail(err)
		}
	})
	r.runSchedule(ctx)
	wait(ctx, time.Second) // some load without faults
	r.eachLoad((*load).stop)
	r.ended = r.history.Now()
	r.finish(ctx)
	r.eachLoad((*load).close)
	stopSampling()
	sampling.Wait()
	r.checkDirectories()
	return ctx.Err()
}

// eachLoad calls do for the loads of all tenants that exist, at the same time.
func (r *run) eachLoad(do func(*load)) {
	var all sync.WaitGroup
	for _, l := range append(r.tenants.current(), r.load) {
		all.Go(func() { do(l) })
	}
	all.Wait()
}

// leaseSlack returns how much earlier a lease may end with the clocks of the schedule,
// in percent.
func (r *run) leaseSlack() int {
	if r.config.untrusted() {
		return 100 // clocks jump
	}
	return 6
}

// runSchedule runs the schedule until the time is up.
func (r *run) runSchedule(ctx context.Context) {
	s := newSchedule(r.config)
	end := r.history.Now() + r.time
	for ctx.Err() == nil {
		st := s.next()
		if r.history.Now()+st.pause+st.length() > end {
			wait(ctx, end-r.history.Now())
			return
		}
		wait(ctx, st.pause)
		d := doneStep{step: st, began: r.history.Now()}
		before := r.problemCount()
		r.observe("%v", &st)
		r.runStep(ctx, &st)
		d.healed = r.history.Now()
		err := r.awaitRecovery(ctx)
		d.recovered = r.history.Now() - d.healed
		r.mu.Lock()
		d.failed = err != nil || len(r.problems) > before
		r.done = append(r.done, d)
		r.mu.Unlock()
		if err != nil {
			if ctx.Err() == nil {
				r.fail(fmt.Errorf("after %v: %w", &st, err))
				r.dump()
			}
			return
		}
		r.observe("all is well again after %v", d.recovered.Round(time.Millisecond))
	}
}

// runStep runs a step of the schedule.
func (r *run) runStep(ctx context.Context, st *step) {
	var both sync.WaitGroup
	for _, p := range []*planned{&st.first, st.second} {
		if p == nil {
			continue
		}
		both.Go(func() {
			wait(ctx, p.begin)
			if err := p.fault.begin(ctx, r.cluster); err != nil {
				r.fail(fmt.Errorf("%v: %w", p, err))
			}
			wait(ctx, p.end-p.begin)
			if err := p.fault.end(context.WithoutCancel(ctx), r.cluster); err != nil {
				r.fail(fmt.Errorf("end of %v: %w", p, err))
			}
		})
	}
	both.Wait()
}

// recoveryMax is how long a cluster may take to recover after a fault, not counting the
// time in which the machine stalls.
const recoveryMax = 30 * time.Second

// withTimeout returns a context that ends after a time, not counting the time in which
// the machine stalls.
func (r *run) withTimeout(
	ctx context.Context, limit time.Duration,
) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	begin, lost := r.history.Now(), r.machine.stalledFor()
	go func() {
		for ctx.Err() == nil && r.history.Now()-begin < limit+r.machine.stalledFor()-lost {
			wait(ctx, 100*time.Millisecond)
		}
		cancel()
	}()
	return ctx, cancel
}

// restartPause is how long a node has after a restart, if it had ended by itself.
const restartPause = time.Second

// awaitRecovery waits until all nodes serve and every shard can be written.
func (r *run) awaitRecovery(ctx context.Context) error {
	ctx, cancel := r.withTimeout(ctx, recoveryMax)
	defer cancel()
	for i, p := range r.cluster.nodes {
		for why := r.cluster.unready(ctx, i); why != nil; why = r.cluster.unready(ctx, i) {
			if ctx.Err() != nil {
				return fmt.Errorf("%s is not ready: %w", p.name, why)
			}
			if !p.Running() {
				r.observe("%s is started again", p.name)
				if err := r.cluster.restart(i, 0); err != nil {
					return err
				}
				wait(ctx, restartPause)
			}
			wait(ctx, 20*time.Millisecond)
		}
	}
	for i, key := range append([]string{""}, r.config.splitAt...) {
		if err := r.load.probe(ctx, key); err != nil {
			return fmt.Errorf("shard %d can't be written: %w", i+1, err)
		}
	}
	for _, l := range r.tenants.current() {
		if err := l.probe(ctx, ""); err != nil {
			return fmt.Errorf("%sit can't be written: %w", l.prefix(), err)
		}
	}
	return insist(ctx, func() error { return r.tenants.unsettled(context.WithoutCancel(ctx)) })
}

// probe puts a key that begins with start, until that succeeds.
func (l *load) probe(ctx context.Context, start string) error {
	for {
		err := l.issue(ctx, drive.Mark(start+"~probe", fmt.Sprint("probe ", l.history.Now())))
		if err == nil || ctx.Err() != nil {
			return err
		}
		wait(ctx, 20*time.Millisecond)
	}
}

// dump makes all nodes log the stacks of their goroutines.
func (r *run) dump() {
	for _, p := range r.cluster.nodes {
		p.ExpectExit(true)
		_ = p.Signal(syscall.SIGCONT)
		_ = p.Signal(syscall.SIGABRT)
	}
	r.observe("the logs end with the stacks of all nodes")
}

// witnessMax is the time limit for the witnesses to get the last write.
const witnessMax = 30 * time.Second

// lateMax is how much later than its time a lease may end.
const lateMax = 10 * time.Second

// awaitLeases waits until all leases have ended that no client keeps alive.
func (r *run) awaitLeases(ctx context.Context, l *load) {
	ctx, cancel := r.withTimeout(ctx, drive.LeaseMax+lateMax)
	defer cancel()
	left := []string{"they can't be read"}
	for {
		if c := drive.Look(); l.issue(ctx, c) == nil {
			left = c.Leased()
		}
		switch {
		case len(left) == 0:
			return
		case ctx.Err() != nil:
			r.fail(fmt.Errorf("%sleases of keys don't end after their time: %q", l.prefix(), left))
			return
		}
		wait(ctx, 200*time.Millisecond)
	}
}

// finish makes a last write, and waits until all witnesses have got it.
func (r *run) finish(ctx context.Context) {
	if err := r.awaitRecovery(ctx); err != nil {
		r.fail(err)
		return
	}
	r.eachLoad(func(l *load) {
		r.awaitLeases(ctx, l)
		r.awaitWitnesses(ctx, l)
	})
}

// awaitWitnesses waits until the witnesses of a load have got all that its clients have seen.
func (r *run) awaitWitnesses(ctx context.Context, l *load) {
	l.complete = true
	last := l.history.Seen()
	ctx, cancel := r.withTimeout(ctx, witnessMax)
	defer cancel()
	for _, w := range l.history.Witnesses() {
		for w.At() < last && ctx.Err() == nil {
			wait(ctx, 20*time.Millisecond)
		}
		if at := w.At(); at < last {
			l.complete = false
			r.fail(fmt.Errorf("%sa watch was told up to %d of %d: %v %s", l.prefix(), at, last, w,
				w.Failure()))
		}
	}
}

// checkDirectories stops all nodes, and checks their directories.
func (r *run) checkDirectories() {
	for _, p := range r.cluster.nodes {
		hung := time.AfterFunc(stopMax, func() { _ = p.Signal(syscall.SIGABRT) })
		_ = p.End(syscall.SIGTERM)
		if !hung.Stop() {
			r.fail(fmt.Errorf("%s did not stop within %v", p.name, stopMax))
		}
		found, err := repair.Check(p.dir, nil)
		for _, problem := range found {
			err = errors.Join(err, fmt.Errorf("%v", problem))
		}
		if err != nil {
			r.fail(fmt.Errorf("check of %s: %w", p.name, err))
		}
	}
}

// judgeLoad stores the history of a load, and judges it if it is complete.
func (r *run) judgeLoad(l *load) (*history.Verdict, error) {
	name := "history.jsonl.gz"
	if l.tenant.IsTenant() {
		name = fmt.Sprintf("history-%d.jsonl.gz", l.tenant)
	}
	file, err := os.Create(filepath.Join(r.config.dir, name))
	if err != nil {
		return nil, err
	}
	packed := gzip.NewWriter(file)
	err = errors.Join(l.history.Write(packed), packed.Close(), file.Close())
	if err != nil || !l.complete {
		return nil, err
	}
	return l.history.Judge(), nil
}

// judgeTenants adds the problems in the histories of all tenants but the default one.
func (r *run) judgeTenants() error {
	for _, l := range r.tenants.all {
		v, err := r.judgeLoad(l)
		if err != nil {
			return err
		}
		if v == nil {
			continue // the reason is a problem already
		}
		r.observe("%s%d of %d calls answered, %d revisions, %d watches", l.prefix(), v.Answered,
			v.Calls, v.Revisions, v.Watches)
		for _, p := range v.Problems {
			r.problems = append(r.problems, &history.Problem{At: p.At, Text: l.prefix() + p.Text})
		}
	}
	return nil
}
