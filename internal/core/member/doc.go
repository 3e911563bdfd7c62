// Package member decides a node's role by its data directory, so that a voter that lost
// its log never votes again under its old identity.
//
// It owns the node's durable identity, its record of the peers' incarnations, and the
// greetings that exchange these. It is a pure state machine over the engine: messages
// and ticks in, messages out.
//
// A directory is created with a random incarnation. A new directory is undecided: the
// node has no vote and no replica. Once package lifecycle has found its cluster (Enter),
// it greets its peers. Each of them durably records the new
// incarnation, and then answers with the one that it had on record before:
//
//	undecided ──enough peers knew nothing──> founder      bootstraps its replicas
//	          ──a peer knew another one────> replacement  waits for snapshots
//
// Enough means: in every Raft group in which the node will vote, every quorum that
// could have contained the node before also contains a peer that answered. With n
// members and quorum q that takes n-q+1 others. In a group of three these are both, so
// the first start of a cluster waits once for all three of its nodes. With Config.ByQuorum,
// q-1 others are enough for a directory of the founding, which has had no earlier one in this
// cluster. The n-q+1 peers that a later directory needs include one of these.
//
// A node that has declared a peer lost (MarkLost), and never met it, answers as if it had
// known another directory.
//
// A cluster may begin with a backup. Then the backup is restored into each directory
// before its first start: a founder starts from it, a replacement discards it.
//
// Invariants:
//
//  1. A role is decided once, and is durable before anything depends on it.
//  2. A peer's incarnation is durable here before this node's answer lets it be a founder.
//  3. If a peer with data knows another incarnation of a founder, that was replaced: it
//     must stop (ErrReplaced), unless an administrator has reinstated it (Reinstate).
package member
