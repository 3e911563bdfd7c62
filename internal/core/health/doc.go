// Package health decides which nodes work. An answer is not enough: a node must have made durable
// progress lately.
//
//	measurements ─▶ Monitor ─▶ Facts ─ probes ─▶ every node's Cluster ─▶ Find ─▶ Findings
//
// Status, readiness, placement, leaders, jobs, metrics and events read only the Findings. The
// package is pure: the node and the simulator measure, and carry the probes.
//
// Invariants:
//
//  1. Findings affect availability, never consistency. Nodes may disagree on them for a moment.
//  2. A missing report is a finding, unless the node runs a release that makes none.
//  3. Time in which a node did not run counts against neither its disks nor its peers.
//  4. A node is unready only while another one is known to work, or if it stays stuck.
package health
