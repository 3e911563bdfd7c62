// Package replica is one node's replica of a shard: a pure state machine over
// raft.RawNode.
//
// It owns the shard's part of the engine (versions, history, metadata), its Raft group,
// the leader lease, the proposals in flight and the reads that wait for them. It has no
// goroutine, clock or socket: a worker passes in messages, requests, revisions and
// ticks together with the time, and carries out the Output. Only one goroutine uses a
// replica.
//
// A Replica is its Raft group and a list of components. group has what all of them share: the
// applied state, the role, proposals and answers. Each component has its own state and
// requests, and pointers to the few others that it needs. They learn of commits, ticks and
// the end of a term by one interface, in the order of inOrder (component.go).
//
//	queue, proposals                 transactions: evaluated, proposed, answered
//	Revisions                        their revisions, from the oracle or the log
//	reads                            linearizable and local reads
//	locks, prepares, decisions,
//	recovery, clearings              transactions over several shards, large deletes
//	Closing, eventFeed               closed revisions, events for watches
//	leaseIndex                       the leases that keys can be attached to
//	Compaction                       the compaction floor, and the sweep below it
//	Members, Snapshots               members and leader of the group, lagging replicas
//	Splits                           gives a part of the keys to a new shard
//	MergeSource, MergeTarget         give all keys to the shard before, and take them
//	following                        the mode, and revisions of another cluster
//	fence                            refuses requests that an old map has routed
//	Idling                           makes a shard without work cheap
//	Comparison, Quarantine           find a replica that differs, and have it replaced
//	OracleMark, LeaseRecords, Alarms the system shard's state
//	outbox                           records to save and messages to send for Raft
//
// A new component is a type that implements component, and a line in each function of
// component.go that lists them.
//
// A write's way:
//
//	Submit ──> evaluate over the overlay ──> queue ──> Revisions: Needs, Reserve
//	                                           │
//	Revisions: Assign ─────────────────────────┴──> propose: one entry a batch
//	Ready ──> Sends, Saves (log), applied effects in the Batch
//	Saved ──> Raft's log is stable                    Committed ──> answers, reads
//
// A write is evaluated once, on the leader, against the applied state and the writes in
// flight before it. Its effect, not the request, goes through the log, and every
// replica applies the same bytes. The client is answered after the leader has applied
// it. A read gets a revision after its arrival, waits for overlapping writes in flight
// that could commit at or below that revision, reads there, and is answered if the
// leader lease still holds.
//
// A long transaction may write, and does not finish within a time slice. It is suspended
// and resumes in parts, between other requests. Writes and locks on its keys wait
// meanwhile. Then it gets its revision and is proposed like any other (txn_long.go).
//
// Invariants:
//
//  1. Only the leader that has applied an entry of its own term evaluates, so
//     its speculative state (engine plus overlay) is exactly the log's prefix.
//  2. Revisions in the log strictly increase; apply panics otherwise, or quarantines a
//     follower that has just returned.
//  3. A proposal that raft drops leaves the overlay, with everything evaluated
//     after it, in the same step.
//  4. The applied index, the descriptor and the data change in one batch.
//  5. The closed revision never decreases, and nothing commits at or below it.
//     Only a follower that starts over empties its shard, and counts from 1 again.
//  6. Each replica sweeps the versions at or below the compaction floor on its own,
//     outside of the log, and never above the closed revision: no write follows at a
//     swept revision.
//  7. now is always read after the inputs of the step were received: a lease that holds at
//     now held when the read's revision was taken.
//
// Sources: Ongaro's thesis (Raft, 2014) 3.10, 6.4 and 9.6; decisions 1, 4, 7, 8
// and 14 (docs/decisions).
package replica
