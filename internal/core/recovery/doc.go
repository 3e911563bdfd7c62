// Package recovery rebuilds a working cluster from the nodes that survive a loss of quorum.
//
//	each stopped survivor        anywhere        each stopped survivor
//	      ReadReport ─────────> NewPlan ─────────> Plan.Apply
//
// A report describes a node's replicas as if each had applied its whole log, so no split
// or merge is half done. The plan gives each key to the newest replica that has it. That
// replica and those with identical data form a new Raft group; all others are deleted,
// and copied again once the cluster runs.
//
// Each tenant is recovered by itself. All skip revisions, since survivors may be older copies.
// A plan can be applied to several copies, so the running cluster skips again (placement.Raise).
//
// Without a plan, a node revives its own replicas. Other survivors may have a newer map than its
// system shard, so that is suspended until the node has asked them (Suspend, Resume).
//
// Invariants:
//
//  1. A plan depends only on the reports and the lost nodes, not on their order.
//  2. Its shards tile the key space, and all voters of a shard have the same data.
//  3. Its map version, member epoch, replica IDs and revisions are far above all reported ones, and
//     so above those that the lost nodes have used.
//  4. A node applies a plan only if its data is still as reported.
//  5. A node does not start between the first and the last write of Apply (Unfinished).
//
// See docs/decisions/0033-shards-are-recovered-in-place.md.
package recovery
