// Package compare finds replicas whose contents differ (docs/decisions/0060-comparing-replicas.md).
//
// It owns what is hashed, and what follows from the hashes. Package replica exchanges them, and
// package worker takes the shards in turn. A round covers a shard, one part after the other:
//
//	leader ──index, position──> each replica: applies up to the index, takes a snapshot
//	Round.Judge <──Digest────── Part.Digest, outside of the worker
//
// Invariants:
//
//  1. A Digest depends only on the log up to its index: not on the engine, on how far the replica
//     has swept, or on the release that applied the entries. To hash anything else, or in parts of
//     another size, takes a new wire.CompareOp.
//  2. A replica differs only if a majority of all voters has contradicted it twice in a row.
//
// Source: CockroachDB's consistency checker.
package compare
