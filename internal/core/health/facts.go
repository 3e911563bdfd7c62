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
}

// Report is what one node knows of another, or of itself.
type Report struct {
	Node kv.NodeID
	Name string
	// Facts is nil if the node has not answered lately, or runs a release that reports none.
	Facts *Facts
	// Missing is true if it should have answered by now.
	Missing bool
	// Connected is true if there is a connection to it.
	Connected bool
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

// nameOf returns the name of a node for messages.
func (c *Cluster) nameOf(node kv.NodeID) string {
	for i := range c.Reports {
		if c.Reports[i].Node == node {
			return c.Reports[i].Name
		}
	}
	return kv.NodeName(node, "")
}
