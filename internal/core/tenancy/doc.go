// Package tenancy is the catalog of tenants, and the state machine of their lives.
//
// The catalog is the tenants' entries in the shard map. A Command turns one map into the next, and
// Step says what the system shard's leader has to do. Package hosting runs both. A Catalog routes
// requests, and Changes tell a worker that a route is out of date.
//
//	           ┌──────────────Commit: a new tenant──────────────┐
//	           │                                                v
//	Begin ─> filling ─Switch─> switching ─Commit─> clearing ─> serving <──> releasing ─> removed
//	           └───Abandon: removed───┘                         ^
//	                                         detached ──────────┘ Adopt, Import
//
// A recovery turns an unfinished claim into a lost tenant, and detaches any other new shard.
// A standby runs no jobs: Compare finds what it has to change, to have its source's catalog.
//
// Invariants:
//
//  1. A tenant has one current shard. Names and IDs are unique, and prefixes don't overlap.
//  2. A job writes only its own new shard, and no client reaches that before Commit. So a job can
//     be abandoned at any time, by anybody, and nothing has to be undone.
//  3. Keys change their shard only after a map has paused their requests, and the old shards have
//     fenced all earlier maps.
//  4. A prefix returns to the default tenant only after that has deleted its old copy. The
//     history of that copy is then retired: only root reads it.
//
// Source: decision 54 (docs/decisions).
package tenancy
