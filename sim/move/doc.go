// Package move simulates clusters that follow each other and are promoted, from one seed.
//
// Each cluster is a sim.Cluster with the real core, and each of its processes runs the real
// follow.Store as coroutines. Package history judges the clients of all clusters as those of one.
// In some clusters a tenant takes part instead, of which one node has no replica.
//
//	operator ──> procedures: follow, compact, cancel, restore, promote, force, switch back, split
//	clients ──> follow.Store ──> process ──> sim.Node
//	                 └──> source ──lost, late, cut──> follow.Store or etcd of another cluster
//
// A run checks that:
//
//  1. All answers and events fit one history. A restore and a forced promotion lose writes, so a
//     new history begins there, with a prefix of the old one.
//  2. No lease ends early, and no key outlives its lease.
//  3. Once the faults stop, each procedure ends, a fence that was called off is lifted, and a
//     source that was left refuses writes.
//  4. Without faults, the follower's clients see no error during a promotion.
//  5. No watch goes on across a forced promotion.
//  6. Nothing runs for a tenant once it is promoted.
//
// RunHosting moves keys between the tenants of one cluster instead, by the real hosting.Manager.
// RunStandby gives such a cluster a standby. RunRaise starts one as after a restore.
//
// It has no users, no gRPC, and no clocks that drift.
package move
