// Package txn has the logic of transactions over several shards: it decides what to
// lock and read in each shard, evaluates the transaction on the results, and splits its
// writes by shard.
//
// It owns one try of a transaction, or of a batch of them, and has no clock, node or network:
// package worker sends the requests and asks the oracle, package replica holds the locks.
//
//	New ──> Requests ──> every shard locks its keys and reads them
//	                               │ Prepared
//	Evaluate <─────────────────────┘       the whole transaction, here, once
//	   │ a revision of the oracle, taken after all are prepared
//	Commit ──> the primary shard writes the record that decides
//	   │              └──> the primary tells the other shards
//	Response
//
// The protocol is a minitransaction (Aguilera et al., "Sinfonia", 2007) with
// Percolator's order: the revision is taken after the locks, so that every read at a
// higher revision has to wait for them.
//
// Invariants:
//
//  1. A transaction is evaluated on the state just below its revision: its reads stay
//     valid until the locks are released.
//  2. A try is committed at most once, by its primary shard's record; without the
//     record it has no effect.
//  3. A read-only transaction takes no locks. It reads all shards at one revision.
package txn
