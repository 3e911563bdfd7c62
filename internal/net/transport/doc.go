// Package transport carries messages and snapshots between the nodes of a cluster over
// TCP.
//
// It owns the connections between nodes: the handshake that checks the other node's
// identity, a queue of messages for each peer, and the framing. It does not know what
// messages mean: it passes them to a Handler. Only package node uses it; the simulator
// has a network of its own.
//
//	Send ─▶ queue of a peer ─▶ sender ─ one frame for all that waits ─▶ TCP ─▶ reader ─▶ Receive
//	SendSnapshot ─────────────▶ a connection of its own, chunk by chunk ─────▶ Snapshot
//
// Each node dials every other node, and sends only on the connections that it dialled. So
// two nodes keep two connections, one for each direction. All messages that wait for one
// node share a frame, a system call and a checksum, whatever their shard. During a long
// write, Raft heartbeats and other urgent messages use a separate connection.
//
// If two nodes can't reach each other, they use a detour: a third node, the relay,
// forwards the bytes between them without reading them:
//
//	connect ─▶ hello ForRelay ─▶ relay of a third node ─▶ accept: a handshake as any, …
//
// Invariants:
//
//  1. The Handler gets nothing from a peer before both sides have checked the other's
//     protocol version, cluster, node id and data formats, and Handler.Hello has
//     accepted the peer.
//  2. Messages from one node to another arrive in the order sent, each at most once. The
//     exceptions: urgent messages (isUrgent) are unordered, and long range responses
//     and Raft appends may be overtaken, though one shard's appends stay in order. Any
//     message may be lost: the queue is bounded, a broken connection loses what was
//     written to it and not read, and messages to an unreachable peer are dropped.
//  3. A message that Lost reports, or that Send counts as dropped, never arrives. Any
//     other message may have arrived or not.
//  4. Limits bound the memory that a peer can make a node allocate.
//  5. Close waits for every goroutine of the Transport.
//  6. Messages are exchanged with one process of a peer at a time. Another one is refused
//     until all connections for messages and heartbeats of the first have ended.
//
// docs/internals/wire-format.md describes the bytes.
package transport
