// Package lease tracks lease expiry, on the leader of the system shard.
//
// It owns the deadlines, and the records of leases for the log. It is a pure state
// machine: package control, its only caller, tells it the time, proposes the records,
// answers clients, and revokes expired leases.
//
//	Grant, Renew, Attach, Revoke, Advance ──> Lessor ──Take──> records for the log
//
// The Lessor is ahead of the log: each change goes into the next batch of records. The
// methods return the number of that batch. A client may be answered only once the batch
// is applied. A new leader loads the records from the log.
//
// Deadlines are in memory only. For new leaders, the time that a lease has left is
// written to the log as a checkpoint: each second, or each tenth of the time to live if
// that is longer. A renewal needs a log entry only if there was a checkpoint since the
// last one.
//
// Invariants:
//
//  1. A lease lives at least as long as was promised, by the clock of the leader: a new
//     leader begins with no less time than the log has, and a renewal is answered only
//     once the log has the full time.
//  2. An expired lease stays as it is until the log has its revocation. So a leader that
//     was deposed revokes none.
//  3. A revocation that has begun is completed.
//  4. Of two leases with the same ID, the later one has the higher GrantID. A recovery
//     may roll terms back and break this: Adopt then raises the GrantID of the later one.
package lease
