// Package verdict judges a running cluster by the statuses of its nodes (docs/decisions/0059).
//
//	health.Find ────────────┐                       ┌─▶ Judge ─▶ Verdict
//	replicas, disks, alarms ┴─▶ statuses ─▶ Reports ┴─▶ placement.Planner
//
// A Verdict has the merged Summary, the Quorum of each shard, and all findings. Status and its exit
// code, metrics, events, and whoever stops, rebuilds, drains or removes a node ask it, and count no
// votes themselves. JudgeSelf is the part that a node decides alone: its readiness, which goes into
// its status. The package is pure: its callers ask the nodes.
//
// Invariants:
//
//  1. A voter is sound only if it could take over now. The planner uses the same rule,
//     placement.Reports.IsSound.
//  2. The map and the statuses may be old. What they do not prove together counts as unsafe.
//  3. A verdict keeps nothing from earlier ones, so a finding ends with its cause.
package verdict
