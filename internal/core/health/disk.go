package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// The findings of disks.
const (
	DiskHung kv.FindingKind = "disk_hung"
	DiskSlow kv.FindingKind = "disk_slow"
	// DiskUnwritable is found while the open files still take writes.
	DiskUnwritable kv.FindingKind = "disk_unwritable"
)

const (
	// ProofInterval is how often a node writes to a disk that is idle.
	ProofInterval = 2 * Interval
	// StallMin is the time from which on a single write counts as a stall.
	StallMin = time.Second
	// A disk is slow if its latency is slowMin, or oddMin and oddFactor times that of another.
	slowMin   = 200 * time.Millisecond
	oddMin    = 50 * time.Millisecond
	oddFactor = 10
	// A slow disk hands its leaderships only to one that has been betterFactor times as fast.
	betterFactor = 4
	// A latency needs samplesMin rounds with a write, among the last sampleRounds.
	samplesMin, sampleRounds = 4, 14
)

// The disks of a node, which may be the same.
const (
	LogDisk = iota
	EngineDisk
	diskCount
)

var diskNames = [diskCount]string{"log", "storage engine"}

// Writes are the measurements of a disk in one round.
type Writes struct {
	// Waiting is the age of the oldest write that is not synced.
	Waiting time.Duration
	// Mean and Longest are of the small writes that were synced, 0 if there were none.
	Mean, Longest time.Duration
}

// Disk has the facts of a disk.
type Disk struct {
	// Waiting is the age of the oldest write that is not synced.
	Waiting time.Duration `json:"waiting,omitzero"`
	// Latency is the least that three of four recent syncs took, 0 if there were too few.
	Latency time.Duration `json:"latency,omitzero"`
	// Stalls counts the recent syncs that took StallMin.
	Stalls int `json:"stalls,omitzero"`
	// Recent is how long the last sync took.
	Recent time.Duration `json:"recent,omitzero"`
	// Worst is the longest sync of the last sampleRounds, apart from that of one round.
	Worst time.Duration `json:"worst,omitzero"`
}

// delay is how long a write should be expected to wait, at least.
func (d Disk) delay() time.Duration { return max(d.Waiting, d.lastStall()) }

// lastStall is Recent, if there were several stalls.
func (d Disk) lastStall() time.Duration {
	if d.Stalls > 1 {
		return d.Recent
	}
	return 0
}

// diskMeter makes the facts of a disk.
type diskMeter struct{ means, longest window[time.Duration] }

func (m *diskMeter) round(w Writes, p *pauseMeter) Disk {
	if p.explains(w.Longest) {
		w.Mean, w.Longest = 0, 0
	}
	m.means.push(w.Mean)
	m.longest.push(w.Longest)
	d := Disk{Waiting: p.limit(w.Waiting), Stalls: m.longest.repeats(StallMin)}
	d.Recent = cmp.Or(m.longest[:]...)
	d.Worst = slices.Sorted(slices.Values(m.longest[:sampleRounds]))[sampleRounds-2]
	samples := slices.DeleteFunc(slices.Clone(m.means[:sampleRounds]),
		func(mean time.Duration) bool { return mean == 0 })
	if slices.Sort(samples); len(samples) >= samplesMin {
		d.Latency = samples[len(samples)/4]
	}
	return d
}

// isPrompt reports whether the disk shows no sign of a slow spell, not even its beginning.
func (d Disk) isPrompt() bool { return d.Waiting < StallMin && d.Stalls == 0 }

func findHungDisks(c *Cluster) (found Findings) {
	for r := range c.reporting {
		for i, d := range r.Facts.Disks {
			if d.delay() < c.hungAfter() {
				continue
			}
			found = append(found, kv.Finding{
				Kind: DiskHung, Node: r.Node, Severity: kv.SeverityFailed,
				Unready: c.anotherWorks(r.Node), Widespread: c.isWidespread(r.Node, StallMin),
				Cause: fmt.Sprintf("the disk of %s hangs: its %s has waited %v for a sync",
					r.Name, diskNames[i], d.delay().Round(time.Second)),
				Remedy: "Stop no other node. Look at the kernel's log and at the volume; if the " +
					"disk has failed, replace the node.",
			})
		}
	}
	return found
}

func findSlowDisks(c *Cluster) (found Findings) {
	for r := range c.reporting {
		for i, d := range r.Facts.Disks {
			var how string
			switch {
			case d.delay() >= c.hungAfter():
				continue
			case d.Latency >= c.slowLatency(i):
				how = fmt.Sprintf("a sync of its %s takes %v", diskNames[i],
					d.Latency.Round(time.Millisecond))
			case d.Stalls >= repeatsMin:
				how = fmt.Sprintf("%d recent syncs of its %s took over %v", d.Stalls, diskNames[i],
					StallMin)
			default:
				continue
			}
			severity := kv.SeverityDegraded
			if 4*d.lastStall() >= c.hungAfter() { // a write may wait for two syncs in two shards
				severity = kv.SeverityFailed
			}
			found = append(found, kv.Finding{
				Kind: DiskSlow, Node: r.Node, Severity: severity,
				Widespread: c.isWidespread(r.Node, slowMin) || !c.hasFasterDisk(r, i),
				Cause:      fmt.Sprintf("the disk of %s is slow: %s", r.Name, how),
				Remedy:     "Look for other programs that use it, a volume's limit, or a defect.",
			})
		}
	}
	return found
}

// hasFasterDisk reports whether another node's disk has all along been much faster than a slow one.
// Nodes that share a disk take turns at being found slow, and a new leader would be no faster.
func (c *Cluster) hasFasterDisk(slow *Report, disk int) bool {
	own := slow.Facts.Disks[disk]
	if own.Stalls >= repeatsMin {
		own.Latency = max(own.Latency, StallMin)
	}
	for r := range c.reporting {
		if r != slow && betterFactor*r.Facts.Disks[disk].Worst <= own.Latency {
			return true
		}
	}
	return false
}

// findUnwritable finds the nodes that would fail at their next log segment or table.
func findUnwritable(c *Cluster) (found Findings) {
	anyWrites := false
	for r := range c.reporting {
		anyWrites = anyWrites || r.Facts.Unwritable == ""
	}
	for r := range c.reporting {
		if r.Facts.Unwritable != "" && r.Facts.Room == RoomAmple { // or else DiskFull is the cause
			found = append(found, kv.Finding{
				Kind: DiskUnwritable, Node: r.Node, Severity: kv.SeverityFailed,
				Widespread: !anyWrites,
				Cause: r.Name + " can't create files in its data directory: " +
					r.Facts.Unwritable,
				Remedy: "Stop no other node. Give the directory back to the node's user, free " +
					"inodes (df -i), or raise its limit of open files. The node then goes on by " +
					"itself.",
			})
		}
	}
	return found
}

// slowLatency returns the latency from which on a disk is slow in this cluster.
func (c *Cluster) slowLatency(disk int) time.Duration {
	limit := slowMin
	for r := range c.reporting {
		if latency := r.Facts.Disks[disk].Latency; latency > 0 {
			limit = min(limit, oddFactor*latency)
		}
	}
	return max(limit, oddMin)
}

// hungAfter is how long a disk or a worker may make no progress.
func (c *Cluster) hungAfter() time.Duration { return max(4*time.Second, 2*c.Election) }

// anotherWorks reports whether clients would be better off with another node.
func (c *Cluster) anotherWorks(node kv.NodeID) bool {
	for r := range c.reporting {
		if r.Node != node && r.Facts.isPrompt() {
			return true
		}
	}
	return false
}

// isWidespread reports whether a node with a fault should keep leading: no other one works and
// syncs its log within a time, or most of those that run could not save a vote.
func (c *Cluster) isWidespread(node kv.NodeID, within time.Duration) bool {
	running, voting, hasBetter := 0, 0, false
	for _, r := range c.Reports {
		if r.Missing {
			continue
		}
		f := cmp.Or(r.Facts, &Facts{})
		if running++; 2*max(f.Disks[LogDisk].delay(), f.Stuck) < c.hungAfter() {
			voting++
		}
		hasBetter = hasBetter || r.Node != node && f.isPrompt() && f.Disks[LogDisk].Recent < within
	}
	return !hasBetter || 2*voting <= running
}

// SlowestSync returns the argument of timing.Timers.SetSync.
func (c *Cluster) SlowestSync() (slowest time.Duration) {
	for r := range c.reporting {
		if d := r.Facts.Disks[LogDisk]; max(d.Recent, d.Waiting) < c.hungAfter() {
			slowest = max(slowest, d.Recent)
		}
	}
	return slowest
}

func (f *Facts) isPrompt() bool {
	return f.Stuck < StallMin && f.Disks[LogDisk].isPrompt() && f.Disks[EngineDisk].isPrompt()
}
