package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

// disk is a fault in the files of some nodes.
type disk struct {
	name    string
	victims []victim
	fault   faultfs.Fault
	// ends says that the fault must make the nodes end. They are then restarted.
	ends bool

	found []int
}

func (d *disk) String() string {
	text := d.name + " of " + names(d.victims)
	if d.fault.Delay > 0 {
		text += fmt.Sprintf(", %v", d.fault.Delay)
	}
	if d.fault.Percent > 0 {
		text += fmt.Sprintf(" for %d %%", d.fault.Percent)
	}
	if d.fault.Errno != 0 {
		text += fmt.Sprintf(", %v", d.fault.Errno)
	}
	if d.fault.Ops&faultfs.Write != 0 {
		text += ", of writes as well"
	}
	return text
}

func (d *disk) begin(ctx context.Context, a *faultyCluster) error {
	d.found = a.find(ctx, d.victims)
	var errs []error
	for _, node := range d.found {
		if d.ends {
			a.nodes[node].ExpectExit(true)
		}
		errs = append(errs, a.setDisk(node, d, &d.fault))
	}
	return errors.Join(errs...)
}

func (d *disk) end(ctx context.Context, a *faultyCluster) error {
	var errs []error
	for _, node := range d.found {
		p := a.nodes[node]
		before := p.failed.Load()
		errs = append(errs, a.setDisk(node, d, nil))
		if !d.ends {
			continue
		}
		errs = append(errs, a.awaitEnd(ctx, p, before))
		p.ExpectExit(false)
		errs = append(errs, a.restart(node, 0))
	}
	return errors.Join(errs...)
}

// failedMax is how long a node may take to end after its fault has struck, or to report
// that it has not.
const failedMax = 15 * time.Second

// awaitEnd waits until a node has ended because its log failed, or has reported that
// nothing failed: after a failed fsync it must not continue.
func (a *faultyCluster) awaitEnd(ctx context.Context, p *process, failedBefore int64) error {
	begin, last := time.Now(), p.sent.Load()
	for p.Running() && ctx.Err() == nil {
		// The node reports failures before it acknowledges the command.
		heard, failed := p.received.Load() >= last, p.failed.Load() > failedBefore
		switch {
		case heard && !failed:
			a.observe("%s goes on: nothing was written meanwhile", p.name)
			return nil
		case time.Since(begin) > failedMax && !heard:
			return fmt.Errorf("%s does not say whether its log has failed", p.name)
		case time.Since(begin) > failedMax:
			return fmt.Errorf("%s goes on although its log has failed", p.name)
		}
		wait(ctx, 20*time.Millisecond)
	}
	a.observe("%s has ended, as it must", p.name)
	return nil
}

// smallDisk is the size of a small disk: about the least that a node needs.
const smallDisk = 640 << 20

// mountSmall mounts a separate file system on a directory, in memory.
func mountSmall(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	err := unix.Mount("nemesis", dir, "tmpfs", 0, fmt.Sprintf("size=%d", smallDisk))
	if err != nil {
		return fmt.Errorf("mounting a small disk at %s: %w", dir, err)
	}
	return nil
}

// fullDisk fills the small disk of a node up to the last left bytes, and frees the
// space at the end.
type fullDisk struct {
	node int
	left int64
}

// ballastName is a file that the nodes do not know.
const ballastName = "ballast"

func (f *fullDisk) String() string {
	return fmt.Sprintf("n%d's disk is full, but for %d KiB", f.node+1, f.left>>10)
}

func (f *fullDisk) begin(_ context.Context, a *faultyCluster) error {
	p := a.nodes[f.node]
	p.ExpectExit(true)
	var fs unix.Statfs_t
	if err := unix.Statfs(p.dir, &fs); err != nil {
		return err
	}
	ballast, err := os.Create(filepath.Join(p.dir, ballastName))
	if err != nil {
		return err
	}
	defer func() { _ = ballast.Close() }()
	size := int64(fs.Bavail)*fs.Bsize - f.left
	for size > 0 {
		err := unix.Fallocate(int(ballast.Fd()), 0, 0, size)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.ENOSPC) {
			return fmt.Errorf("filling %s: %w", p.dir, err)
		}
		size -= 64 << 10 // the node was faster
	}
	a.observe("%d MiB of ballast", size>>20)
	return nil
}

func (f *fullDisk) end(ctx context.Context, a *faultyCluster) error {
	p := a.nodes[f.node]
	if err := os.Remove(filepath.Join(p.dir, ballastName)); err != nil {
		return err
	}
	if !p.Running() {
		a.observe("%s has ended of its full disk", p.name)
	}
	p.ExpectExit(false)
	return a.restart(f.node, 0)
}

// clocks makes the clocks of nodes jump, or drift until the end.
type clocks struct {
	victims []victim
	jump    time.Duration
	drift   int64

	found []int
}

func (c *clocks) String() string {
	if c.jump > 0 {
		return fmt.Sprintf("clock of %s jumps by %v", names(c.victims), c.jump)
	}
	return fmt.Sprintf("clock of %s drifts by %.1f %%", names(c.victims), float64(c.drift)/10_000)
}

func (c *clocks) begin(ctx context.Context, a *faultyCluster) error {
	c.found = a.find(ctx, c.victims)
	return c.set(a, c.jump, c.drift)
}

func (c *clocks) end(_ context.Context, a *faultyCluster) error { return c.set(a, 0, 0) }

func (c *clocks) set(a *faultyCluster, jump time.Duration, drift int64) error {
	var errs []error
	for _, node := range c.found {
		errs = append(errs, a.setClock(node, jump, drift))
	}
	return errors.Join(errs...)
}
