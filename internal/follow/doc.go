// Package follow makes a cluster follow another one under its revisions, and promotes it.
//
// It owns the order of the steps. The core enforces the mode (wire.Mode), and package etcdclient
// talks to the source.
//
//	clients ──> Store ──writes, leases, "which revision?"──> source
//	              │                                            │ snapshot, watch, polls
//	              └──reads, watches──> node <──replays── session, on the leader of shard 0
//
//	new ──> copying <──> following <──> promoting ──> primary <──> fenced
//	                         ^                                       │
//	                         └───────────────────────────────────────┘
//
// A tenant has a Store of its own, and is the cluster to it. Its shard is also its system shard.
// Its source is in its record instead of the nodes' settings, and its loops run only while it has
// one. While its cluster follows or is fenced, it is tied: it takes its source, its fence and its
// promotion from the cluster's record (tied.go). The cluster mirrors the source's catalog
// (mirror.go, joins.go), and acts on all tenants (together.go).
//
// The code blocks only in calls of Node, Source and Runtime, and never holds a mutex meanwhile.
// So the simulator can run it as coroutines, from a seed.
//
// Invariants:
//
//  1. Each step is recorded in the system shard before it is acted on, by a compare-and-swap of
//     the epoch. A session whose epoch is old changes neither keys nor leases.
//  2. Outside of copying, the keys are those of the source at some revision, and the lease of
//     each key exists here.
//  3. The cluster becomes a primary only after the source has refused a write, and everything up
//     to a revision read after that is here. Only a forced promotion skips this.
//  4. Each promotion has a fence of its own. A fence is lifted only after its promotion is
//     recorded as called off, so a late request can't lift a later one.
//  5. A write that the fence refuses had no effect. It is held, and repeated on the side that
//     takes writes next.
//  6. After the first copy, the shard has whole keys, or the staged parts that make them whole.
//  7. A fence is raised only within the time of its promotion, once after a forced one, or on
//     request. One that an operator has disarmed is reported.
//  8. A follower gives up its keys for another history only after a command.
//  9. After a restore or a recovery, a tenant serves no client until its revisions are raised.
//  10. A promotion from before a recovery ends only with a new raise of the revisions, and is
//     called off only by a command.
//
// Source: decisions 46, 56, 57, 68 and 69 (docs/decisions).
package follow
