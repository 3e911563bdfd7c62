package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// The findings of wall clocks.
const (
	ClockWrong   kv.FindingKind = "clock_wrong"
	ClocksDiffer kv.FindingKind = "clocks_differ"
)

// Offset bounds how far a clock is ahead of this node's.
type Offset struct{ Min, Max time.Duration }

func (o Offset) widened(by time.Duration) Offset { return Offset{o.Min - by, o.Max + by} }
func (o Offset) overlaps(p Offset) bool          { return o.Min <= p.Max && p.Min <= o.Max }
func (o Offset) middle() time.Duration           { return o.Min + (o.Max-o.Min)/2 }

// Offsets has the clocks that a node has measured, and its own. Two agree if they overlap.
type Offsets map[kv.NodeID]Offset

func (all Offsets) overlapping(o Offset) (count int) {
	for _, p := range all {
		if o.overlaps(p) {
			count++
		}
	}
	return count
}

func (all Offsets) anyHas(d time.Duration) bool { return all.overlapping(Offset{d, d}) > 0 }

// agreeWith reports whether a majority agrees with a clock.
func (all Offsets) agreeWith(o Offset) bool { return 2*all.overlapping(o) > len(all) }

// majority returns the offsets of the clocks with which a majority agrees, ascending.
func (all Offsets) majority() (most []time.Duration) {
	for _, o := range all {
		if all.agreeWith(o) {
			most = append(most, o.middle())
		}
	}
	slices.Sort(most)
	return most
}

func findClocks(c *Cluster) (found Findings) {
	most := c.Clocks.majority()
	for _, r := range c.Reports {
		switch o, has := c.Clocks[r.Node]; {
		case !has || c.Clocks.agreeWith(o):
		case len(most) == 0:
			found = append(found, c.disputedClock(&r))
		default:
			found = append(found, kv.Finding{
				Kind: ClockWrong, Node: r.Node, Severity: kv.SeverityWarning,
				Cause: fmt.Sprintf("the clock of %s is %s the majority", r.Name,
					aheadOf(o.middle()-most[len(most)/2])),
				Remedy: "Set its clock, and check its NTP service. Until then it goes by the " +
					"time of the majority, and removes no backups.",
			})
		}
	}
	return found
}

// disputedClock compares a clock with the first that differs from it.
func (c *Cluster) disputedClock(r *Report) kv.Finding {
	own := c.Clocks[r.Node]
	other := c.Reports[slices.IndexFunc(c.Reports, func(other Report) bool {
		o, has := c.Clocks[other.Node]
		return has && !o.overlaps(own)
	})]
	return kv.Finding{
		Kind: ClocksDiffer, Node: r.Node, Severity: kv.SeverityWarning,
		Cause: fmt.Sprintf("the clock of %s is %s that of %s, and no majority says which is right",
			r.Name, aheadOf(own.middle()-c.Clocks[other.Node].middle()), other.Name),
		Remedy: "Check the date and the NTP service of each machine. Until they agree, no times " +
			"of revisions are recorded, and no backups are removed.",
	}
}

func aheadOf(d time.Duration) string {
	if d < 0 {
		return FormatOffset(d) + " behind"
	}
	return FormatOffset(d) + " ahead of"
}

// FormatOffset returns the distance between two clocks, without its sign.
func FormatOffset(d time.Duration) string {
	const day = 24 * time.Hour
	if d = d.Abs(); d >= 2*day {
		return fmt.Sprintf("%d days", d.Round(day)/day)
	}
	return d.Round(100 * time.Millisecond).String()
}
