// Package mvcc stores versions of keys: it reads at a revision, evaluates transactions,
// applies their effects, and lists the history.
//
// It owns the semantics of transactions, which are etcd's ("KV API guarantees",
// etcd.io/docs). Package replica, the only caller that writes, replicates the effects,
// assigns their revisions and locks keys.
//
// A transaction is evaluated once, by the leader, over three layers:
//
//	own writes    of the transaction itself
//	Overlay       proposals in flight, in the order of the log
//	engine        what was applied
//
// An upper layer hides the lower ones. The result is an Evaluation: the response, and
// the writes. The writes go through the log (AppendWrites, DecodeWrites), and every
// replica applies them as they are.
//
// A write gets its revision from the oracle, maybe long after its evaluation. Until
// then it has a provisional revision, greater than every real one; Overlay.Number and
// Evaluation.Resolve replace it. The real one may be below applied revisions of other
// keys: it is only known to be above View.Assigned.
//
// Invariants:
//
//  1. No transaction writes a key twice, so a key and a revision name one
//     version.
//  2. The versions of a key alternate between lives: puts that share one
//     Create, equal to the revision of the first, with Version 1, 2, 3 and so
//     on, then at most one tombstone. A revision stores only the last change of
//     a key (Write.Undoes), so a life may lack its tombstone, or its only put.
//  3. Every version has one entry in the history of its shard. The entries of
//     one revision, in all shards, are numbered from 0. Check verifies 2 and,
//     within a shard, 3.
//  4. The lease index lists the keys whose newest version is attached to a lease, and
//     no others. Check verifies it.
//  5. No provisional revision reaches the log or the engine.
package mvcc
