// Package watch runs the watches of a node: a pure state machine that requests events
// from replicas, merges them by revision, and delivers them to streams.
//
// It has no goroutine, clock or socket. Inputs are methods of Hub; Process then returns
// the requests to send and the responses to deliver. Package node runs one Hub on a
// goroutine, the simulator runs it in virtual time. One goroutine uses a Hub.
//
//	replicas ──EventBatch──> reader ──merge──> dispatch ──index──> watches ──> streams
//	   ^                       │
//	   └──────PollEvents───────┘
//
// A reader follows one or more shards. It requests from a replica of each the events
// after the last known one, with one request at a time. It passes on events up to its
// watermark, the lowest closed revision of its shards. If one shard's closed revision
// lags behind the events of another, the reader requests that the shard close a later
// one. An idle watch costs one request a second for each shard.
//
// A watch is in one of three states:
//
//	Add ──> unsynced ──caught up──> synced
//	          ^  │                    │
//	     room │  └─> paused <─────────┘ its stream's queue is full
//	          └────────┘
//
// Synced watches of the same shards form a group, which has one reader. Unsynced watches of the
// same shards and a similar lag form a catchUp, whose reader asks for the set of their ranges.
// Catch-ups wait in one queue, and gather watches until they start. A watch first waits for the
// oracle's revision. A serializable one does without it while the oracle is silent (leaderless.go).
//
// When a shard is split or merged, its readers close, and their watches get new ones.
//
// Invariants:
//
//  1. A watch gets every event of its range once, in order, and whole revisions only.
//  2. A watch without a start revision begins after a revision that the oracle returned
//     after the watch was added.
//  3. Memory is bounded: the events of a reader by what it asks for, a stream's queue
//     and overflow in bytes. Of a long revision it holds the keys, but few previous values.
//     A stream whose queue is full does not delay the others.
//  4. Events are shared by all watches that get them, and never changed.
package watch
