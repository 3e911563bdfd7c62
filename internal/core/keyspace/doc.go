// Package keyspace defines the keys in the engine, and the values that several packages
// read: it builds, parses and encodes them.
//
// It owns encodings only: it reads and writes nothing and has no state. Any package
// above may call it. Numbers in keys are big-endian, so that bytewise order is numeric
// order; BE32 and BE64 say how wide.
//
//	key                                     value
//	01 'n'                                  the node's identity
//	01 'm'                                  the cluster's map, as the node last saw it
//	01 'p' node:BE64                        the last incarnation seen of a peer
//	01 'l' node:BE64 incarnation:BE64       shards that were recovered without that directory
//	02 shard:BE32 'a'                       Applied: index, term, revision
//	02 shard:BE32 'd'                       the shard's descriptor
//	02 shard:BE32 'c'                       the compaction floor
//	02 shard:BE32 'p' node:BE64 seq:BE64    a transaction over shards that locks keys
//	02 shard:BE32 't' node:BE64 seq:BE64    the outcome of one
//	02 shard:BE32 'b' part:BE64             a part that a follower has staged
//	02 0:BE32 'o'                           the oracle's high-water mark
//	02 0:BE32 'r' node:BE64                 a member of the cluster, or a former one
//	02 0:BE32 'm' shard:BE32                the shard map
//	02 0:BE32 'w'                           Alarms: those raised in the cluster
//	02 0:BE32 'l' lease:BE64                LeaseRecord: a lease
//	02 shard:BE32 'l' lease:BE64            LeaseState: a data shard's state of a lease
//	02 shard:BE32 'g' lease:BE64            LeaseRecord: a lease of a tenant
//	04 00 00 shard:5 esc(key) ^revision     Version of a tenant's key (ToTenant)
//	04 esc(key) ^revision:BE64              Version: one version of a user key
//	05 shard:BE32 revision:BE64 sub:BE32    the user key that was written
//	06 shard:BE32 lease:BE64 esc(key)       nothing: the key is attached to the lease
//
// In space 04 the versions of a key follow one another, the newest first, because the
// revision is complemented. Space 05 has the writes of a shard in the order of their
// revisions; sub is the position of a write in its transaction, from 0. Space 06 lists
// the keys whose newest version names a lease, by lease.
//
// Invariants:
//
//  1. esc keeps order: bytes.Compare(esc(a), esc(b)) == bytes.Compare(a, b).
//  2. esc is prefix free: no esc(a) begins with esc(b) unless a equals b. So
//     everything that begins with esc(a) belongs to a.
//  3. User keys do not name their shard, so moving a boundary between shards
//     moves no byte of the space 04.
//  4. Parsers accept any bytes: they return an error that wraps
//     kv.ErrCorrupt, and never panic. What they accept is exactly what the
//     builders build: every state has one encoding.
//
// Builders append to the buffer that they are given and return it, as the builtin
// append does; nil is an empty buffer.
package keyspace
