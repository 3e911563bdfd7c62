package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
)

const (
	// The default limits of a node, in a cgroup and without one. Resident memory, which is all
	// that can be checked without one, includes the program.
	confinedMiB, unconfinedMiB = 256, 1024
	// peakInterval is the time between two looks at the cgroups.
	peakInterval = 50 * time.Millisecond
)

// limited is Miruvor with a limit of memory for each node.
type limited struct {
	cluster.Miruvor
	limitBytes int64
	// groups has a cgroup for each node, or none.
	groups []*cluster.Cgroup
	// peakBytes is the most that a node was seen to have.
	peakBytes atomic.Int64
}

// confine makes the cgroups below parent, or below this process's if that is empty. With neither a
// parent nor a limit from the user, it does without them if it must.
func (l *limited) confine(parent string, limitMiB int64) (err error) {
	isOptional := parent == "" && limitMiB == 0
	if l.limitBytes = limitMiB << 20; limitMiB == 0 {
		l.limitBytes = confinedMiB << 20
	}
	if parent == "" {
		parent, err = cluster.OwnCgroup()
	}
	for err == nil && len(l.groups) < nodes {
		var g *cluster.Cgroup
		if g, err = cluster.NewCgroup(parent, l.limitBytes); err == nil {
			l.groups = append(l.groups, g)
		}
	}
	if err == nil {
		fmt.Printf("each node runs in a cgroup of %d MiB\n", l.limitBytes>>20)
		return nil
	}
	err = fmt.Errorf("can't make memory cgroups: %w\nrun as root, or give -cgroup one that is "+
		"delegated to you", errors.Join(err, l.remove()))
	if !isOptional {
		return err
	}
	l.limitBytes = unconfinedMiB << 20
	fmt.Printf("%v\nNO LIMIT IS ENFORCED: each node is only sized for %d MiB\n", err, unconfinedMiB)
	return nil
}

// remove removes the cgroups, once the nodes have ended.
func (l *limited) remove() (err error) {
	for _, g := range l.groups {
		err = errors.Join(err, g.Remove())
	}
	l.groups = nil
	return err
}

// Command starts a node in its cgroup, or else with what it would take of one.
func (l *limited) Command(m cluster.Member, all []cluster.Member) *exec.Cmd {
	cmd := l.Miruvor.Command(m, all)
	cmd.Env = slices.DeleteFunc(cmd.Environ(), func(setting string) bool {
		return strings.HasPrefix(setting, "GOMEMLIMIT=")
	})
	if l.groups != nil {
		return l.groups[slices.Index(all, m)].Confine(cmd)
	}
	cmd.Env = append(cmd.Env, fmt.Sprint("GOMEMLIMIT=", l.limitBytes*3/4))
	return cmd
}

// watchPeak sets peakBytes until ctx ends. The kernel's own peak includes the page cache.
func (l *limited) watchPeak(ctx context.Context) {
	for pause(ctx, peakInterval) {
		for _, g := range l.groups {
			own, _ := g.OwnBytes() // checkKills reports a cgroup that can't be read
			l.peakBytes.Store(max(l.peakBytes.Load(), own))
		}
	}
}

// checkKills returns an error if the kernel has killed a node.
func (l *limited) checkKills() (err error) {
	for i, g := range l.groups {
		kills, failed := g.Kills()
		if err = errors.Join(err, failed); kills > 0 {
			err = errors.Join(err,
				fmt.Errorf("n%d was killed at its limit of %d MiB", i+1, l.limitBytes>>20))
		}
	}
	return err
}

// check returns an error if a node has ended, or has passed a limit that no cgroup enforces.
func (l *limited) check(c *cluster.Cluster) error {
	resident, err := c.PeakResident()
	if l.groups != nil {
		return err
	}
	if l.peakBytes.Store(max(l.peakBytes.Load(), resident)); resident > l.limitBytes {
		return fmt.Errorf("a node has had %d MiB", resident>>20)
	}
	return err
}
