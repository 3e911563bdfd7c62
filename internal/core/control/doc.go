// Package control has the cluster's tasks of the system shard's leader: it assigns
// revisions, manages leases, and compacts.
//
//	requests ──Serve───> Plane ──proposes──> the system shard's log
//	                       ^                          │
//	answers <──────────────┴─────────applied──────────┘
//
// It is a pure state machine without goroutine, clock or socket. The worker that
// has the system shard's replica drives it: Run after every input, Tick as time
// passes. On all other workers and nodes it does nothing.
//
// Each tenant has a plane of its own, and is the cluster to it. Its one shard is both the system
// shard and the data shard.
//
// Invariants:
//
//  1. Every answer is in the log, or the log proves that this replica led when the
//     answer was true.
//  2. All state here belongs to one term. A new leader finds everything in the log, and
//     repeats each step that may be unfinished: every step is idempotent.
package control
