package health

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Facts are what a node reports of itself, as JSON. They should fit into one packet, so that they
// pass a link that loses long ones. The zero value of each field means no fault.
type Facts struct {
	// Started tells the node's processes apart.
	Started wire.Instant `json:"started"`
	// Wall is the wall clock as the node answers, in Unix nanoseconds.
	Wall   int64 `json:"wall,omitempty"`
	Backup Job   `json:"backup,omitzero"`
	// Disks has LogDisk and EngineDisk.
	Disks [diskCount]Disk `json:"disks"`
	Room  Room            `json:"room,omitzero"`
	// FullOfKeys is true if long keys take all of the memory that the node has for them.
	FullOfKeys bool `json:"full_of_keys,omitzero"`
	// Unwritable is the error with which the node fails to create files, if it does.
	Unwritable string `json:"unwritable,omitzero"`
	// Crashed is true if the process before this one was killed, or has stopped by itself.
	Crashed bool `json:"crashed,omitzero"`
	// Late is how long the process has lately waited to run, on average, when a timer was due.
	Late time.Duration `json:"late,omitzero"`
	// Stuck is the longest time since one of its workers began a pass.
	Stuck time.Duration `json:"stuck,omitzero"`
	// Paused is for how long the process has not run lately, if that keeps happening.
	Paused time.Duration `json:"paused,omitzero"`
	// Hears has the peers that answer steadily, Links those with which something is wrong.
	Hears     []kv.NodeID `json:"hears,omitzero"`
	Links     []Link      `json:"links,omitzero"`
	Data      DataFacts   `json:"data,omitzero"`
	Saturated Saturation  `json:"saturated,omitzero"`
}

// Report is what one node knows of another, or of itself.
type Report struct {
	Node kv.NodeID
	Name string
	// Facts is nil if the node has not answered lately, or runs a release that reports none.
	Facts *Facts
	// Missing is true if it should have answered by now.
	Missing bool
	// Connected is true if it accepts connections although it is missing.
	Connected bool
	// Smooth is true if its answers come, and there was no recent outage.
	Smooth bool
	// Freezes is true if it is missing, and was often paused by its last facts.
	Freezes bool
	// Failure is set if its last process has stopped by itself.
	Failure Reason
	// Damage is that of its last facts, if it is missing.
	Damage string
}

// Cluster is what one node knows of all.
type Cluster struct {
	Self kv.NodeID
	// Reports has all members, Self too, by ascending ID.
	Reports []Report
	// Election is the election timeout in effect.
	Election time.Duration
	// Clocks is set by Clock.Round, while some differ.
	Clocks Offsets
}

// reporting yields the reports that have facts.
func (c *Cluster) reporting(yield func(*Report) bool) {
	for i := range c.Reports {
		if r := &c.Reports[i]; r.Facts != nil && !yield(r) {
			return
		}
	}
}

// reportOf returns the report of a node, nil if it is no member.
func (c *Cluster) reportOf(node kv.NodeID) *Report {
	for i := range c.Reports {
		if c.Reports[i].Node == node {
			return &c.Reports[i]
		}
	}
	return nil
}

// nameOf returns the name of a node for messages.
func (c *Cluster) nameOf(node kv.NodeID) string {
	if r := c.reportOf(node); r != nil {
		return r.Name
	}
	return kv.NodeName(node, "")
}
