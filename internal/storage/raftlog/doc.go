// Package raftlog is the durable log that all Raft groups of a node share. It
// is the node's only write-ahead log: the engine applies without syncing.
//
// It owns the files of one directory and, in memory, an index of every live
// entry plus a bounded cache of recent ones. It knows nothing of what entries
// mean. docs/internals/disk-format.md has the bytes and the recovery rules.
//
//	Submit ─▶ Writer ─▶ Append ─▶ ┌────────────┬────────────┬──────────────┐
//	          one Sync for all    │ 7.log dead │ 8.log      │ 9.log (head) │
//	                              └─────┬──────┴─────┬──────┴──────────────┘
//	                           recycled as 10.log    │ live tails are
//	Group.Entries ◀─ cache ◀─ index ◀────────────────┘ rewritten to the head
//
// A segment is a file of batches. A batch is one write and holds records, each for one
// shard. Segments are reclaimed strictly oldest first. That keeps deletion simple: a
// record that overrides older ones (a reset, a tombstone, a newer entry at the same
// index) needs no special care, since everything it overrides is reclaimed first.
//
// Append, Sync, Remove and Close are serialized: they are for the one Writer, or for the
// simulator's single thread. A Group may be read and truncated, and RemoveLater called,
// from any goroutine at any time.
//
// Invariants:
//
//  1. A Record is written atomically.
//  2. Segments floor..head all exist, and each but the head is on stable
//     storage up to the end that its successor's header states.
//  3. A segment is reused only when no group's state needs it, and after a
//     header that says so is on stable storage.
//  4. Recovery never discards bytes that a batch header or the watermark file records as
//     synced. If they are corrupt, Open fails.
package raftlog
