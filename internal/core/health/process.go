package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// The findings of processes.
const (
	WorkerStuck    kv.FindingKind = "worker_stuck"
	NodeStarved    kv.FindingKind = "node_starved"
	NodeRestarting kv.FindingKind = "node_restarting"
)

const (
	// A process is starved if it was paused for starvedMin of a window, and starvedFactor times as
	// long as another one.
	starvedMin    = windowRounds * Interval / 6
	starvedFactor = 5
	// With frozenMin it has failed, whatever the others do.
	frozenMin = windowRounds * Interval / 2
	// lateMin is the least delay of a tick that counts. Timers are never quite exact.
	lateMin = 5 * time.Millisecond
	// spellMax is how long the workers of all nodes may be stuck before restarts are worth a try.
	spellMax = time.Minute
	// restartsWithin is the time in which repeatsMin restarts are a finding. It ends when the
	// process has run for as long as these took, or for restartsQuietMax. After crashes it also
	// lasts until the next one is overdue.
	restartsWithin   = wire.Instant(5 * time.Minute)
	restartsQuietMax = wire.Instant(30 * time.Second)
)

// pauseMeter notices that the process did not run, by ticks that come late.
type pauseMeter struct {
	// resumedAt is the end of the last long pause.
	tickedAt, resumedAt wire.Instant
	// current is the sum of the pauses since the last round.
	current time.Duration
	paused  window[time.Duration]
	// late is a moving average of the delay of all ticks, also of those too short for a pause.
	late time.Duration
}

func (m *pauseMeter) tick(now wire.Instant) {
	late := time.Duration(now-m.tickedAt) - TickInterval
	const ticksAveraged = 100
	m.late += (max(min(late, StallMin), 0) - m.late) / ticksAveraged
	m.tickedAt = now
	if late >= TickInterval {
		m.current += late
	}
	if late >= StallMin {
		m.resumedAt = now
	}
}

// round returns Facts.Paused. The longest pause is left out: a single one is over.
func (m *pauseMeter) round() time.Duration {
	m.paused.push(m.current)
	if m.current = 0; m.paused.repeats(1) < repeatsMin {
		return 0
	}
	return m.paused.sum() - slices.Max(m.paused[:])
}

// lateness returns Facts.Late.
func (m *pauseMeter) lateness() time.Duration {
	if m.late < lateMin {
		return 0
	}
	return m.late
}

// Delays are what slows the calls of a cluster under any load, so that no split would help.
type Delays struct {
	// Late has Facts.Late of the nodes whose hosts starve them.
	Late map[kv.NodeID]time.Duration
	// Sync is the latency of the fastest log. If the nodes share a busy disk, it is high too.
	Sync time.Duration
}

// Delays returns the delays that the reports show.
func (c *Cluster) Delays() Delays {
	d := Delays{Late: map[kv.NodeID]time.Duration{}}
	for r := range c.reporting {
		if r.Facts.Late > 0 {
			d.Late[r.Node] = r.Facts.Late
		}
		if latency := r.Facts.Disks[LogDisk].Latency; latency > 0 {
			d.Sync = min(cmp.Or(d.Sync, latency), latency)
		}
	}
	return d
}

// limit cuts the age of some work to the time since the last long pause.
func (m *pauseMeter) limit(age time.Duration) time.Duration {
	return min(age, time.Duration(m.tickedAt-m.resumedAt))
}

// explains reports whether work that has just ended may have spent most of its time in pauses.
func (m *pauseMeter) explains(took time.Duration) bool {
	return 2*max(m.paused[0], m.paused[1]) > took
}

// restartMeter has the last restarts of a peer, the newest first.
type restartMeter [repeatsMin]struct {
	at wire.Instant
	// crashed is Facts.Crashed of the process that started.
	crashed bool
}

func (m *restartMeter) add(now wire.Instant) {
	copy(m[1:], m[:])
	m[0].at, m[0].crashed = now, false
}

// goesOn reports whether the peer keeps restarting, and whether it has crashed each time.
func (m *restartMeter) goesOn(now wire.Instant) (restarts, crashes bool) {
	first, last := m[len(m)-1].at, m[0].at
	if first == 0 || last-first >= restartsWithin {
		return false, false
	}
	quiet, longestRun := min(last-first, restartsQuietMax), wire.Instant(0)
	crashes = m[0].crashed
	for i, earlier := range m[1:] {
		longestRun, crashes = max(longestRun, m[i].at-earlier.at), crashes && earlier.crashed
	}
	if crashes {
		quiet = max(quiet, longestRun+longestRun/2)
	}
	restarts = now-last < quiet
	return restarts, restarts && crashes
}

func findStuckWorkers(c *Cluster) (found Findings) {
	for r := range c.reporting {
		if r.Facts.Stuck >= c.hungAfter() {
			found = append(found, kv.Finding{
				Kind: WorkerStuck, Node: r.Node, Severity: kv.SeverityFailed,
				Unready:    c.anotherWorks(r.Node) || r.Facts.Stuck >= spellMax,
				Widespread: c.isWidespread(r.Node, StallMin),
				Cause: fmt.Sprintf("a worker of %s is stuck: it has applied nothing for %v", r.Name,
					r.Facts.Stuck.Round(time.Second)),
				Remedy: "It may wait for its disk. If that works, end the node with SIGQUIT, " +
					"start it again, and report the stacks that it has printed.",
			})
		}
	}
	return found
}

func findStarved(c *Cluster) (found Findings) {
	for r := range c.reporting {
		severity := kv.SeverityDegraded
		if r.Facts.Paused >= frozenMin {
			severity = kv.SeverityFailed
		}
		if c.isStarved(r) || r.Facts.Paused >= frozenMin {
			found = append(found, kv.Finding{
				Kind: NodeStarved, Node: r.Node, Severity: severity, Widespread: !c.isStarved(r),
				Cause: fmt.Sprintf("%s keeps freezing, or is starved of CPU: its process was "+
					"paused for %v lately", r.Name, r.Facts.Paused.Round(time.Second)),
				Remedy: "Look at its CPU limit, at swapping, and at the load of its machine.",
			})
		}
	}
	return found
}

// isStarved compares with the other nodes: if all lack CPU, none is at fault.
func (c *Cluster) isStarved(r *Report) bool {
	for other := range c.reporting {
		if r.Facts.Paused >= max(starvedMin, starvedFactor*other.Facts.Paused) {
			return true
		}
	}
	return false
}

// findRestarting asks the peers: a process does not remember those before it.
func findRestarting(c *Cluster) (found Findings) {
	for _, l := range c.links {
		if l.Crashes {
			found = append(found, kv.Finding{
				Kind: NodeRestarting, Node: l.To, Severity: kv.SeverityFailed,
				Cause: c.nameOf(l.To) + " keeps crashing and restarting",
				Remedy: "Look at the end of its log, its memory limit, and its liveness probe. " +
					"It counts again once it stays up, or is stopped and started in order.",
			})
		} else if l.Restarts {
			found = append(found, kv.Finding{
				Kind: NodeRestarting, Node: l.To, Severity: kv.SeverityDegraded,
				Cause:  c.nameOf(l.To) + " keeps restarting",
				Remedy: "Look at the end of its log, its memory limit, and its liveness probe.",
			})
		}
	}
	return found
}
