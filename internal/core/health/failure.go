package health

import (
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// NodeFailed is the finding of a node that has stopped by itself, and has said why.
const NodeFailed kv.FindingKind = "node_failed"

// Failure is what a process tells its peers before it stops by itself, as JSON.
type Failure struct {
	Node kv.NodeID `json:"node"`
	// Started is that of its Facts.
	Started wire.Instant `json:"started"`
	Reason  Reason       `json:"reason"`
}

// Reason says why a node has stopped. Its error is in the events, since it may name keys.
type Reason string

// The reasons.
const (
	OldCopy      Reason = "old_copy"
	Reverted     Reason = "reverted"
	OtherHistory Reason = "other_history"
	CorruptData  Reason = "corrupt_data"
	DiskError    Reason = "disk_error"
	OtherError   Reason = "other_error"
)

var reasons = map[Reason]struct{ cause, remedy string }{
	OldCopy: {
		"it lacks writes that it has acknowledged, as after a revert to a snapshot",
		"Run miruvor rebuild. If other machines were reverted too, first see " +
			"docs/guide/old-copies.md.",
	},
	Reverted: {
		"it and other nodes lack writes, as after a revert to snapshots of different moments",
		`Run miruvor recover on all nodes, or restore a backup: see "Snapshots of all machines" ` +
			"in docs/guide/old-copies.md.",
	},
	OtherHistory: {
		"its history differs from that of other nodes, as after a revert of machines to snapshots",
		`Unless it is rebuilt by itself, see "Two histories" in docs/guide/old-copies.md.`,
	},
	CorruptData: {
		"a file of its data is damaged",
		"miruvor events names the file. Check its disk, and run miruvor rebuild.",
	},
	DiskError: {
		"its disk has failed, is full or is read-only",
		"miruvor events has the error. Mend the disk, and start the node again.",
	},
	OtherError: {"an error has ended it", "miruvor events has the error."},
}

// Failed takes a peer's failure. It is a finding until another process of that node answers.
func (m *Monitor) Failed(f Failure) {
	if f.Node == m.self {
		return
	}
	if m.links[f.Node] == nil { // no round has seen the node yet
		m.links[f.Node] = &linkMeter{}
	}
	m.links[f.Node].failure = f
}

func findFailed(c *Cluster) (found Findings) {
	for _, r := range c.Reports {
		if text, ok := reasons[r.Failure]; ok {
			found = append(found, kv.Finding{
				Kind: NodeFailed, Node: r.Node, Severity: kv.SeverityFailed,
				Cause: r.Name + " has stopped by itself: " + text.cause, Remedy: text.remedy,
			})
		}
	}
	return found
}
