// Package lifecycle decides what a process is to its cluster: whether it founds one, joins one,
// serves, waits or stops.
//
// Machine is a pure state machine. Its inputs are the settings, the data directory, and what other
// nodes say: their hellos, and their Reports when it asks an address. Its output is a Step.
// Package node carries the steps out, and so does the simulator (sim/machines).
//
//	         ┌─ enough founders are empty ─ found ─┐          ┌─ removed and drained ─┐
//	empty or ┼─ its cluster lists it ────── enter ─┼─> member ┼─ an earlier founding ─┼─> stop
//	restored └─ --join reaches a cluster ── join ──┘   ^    │ └─ it runs twice ───────┘
//	                                                   restart
//
// Names, token and addresses only say whom to ask. A cluster's identity is its member.Founding.
// Nodes of one founding are peers, and package member gives each its role. Another founding on the
// same machines is a fork. Any other is a stranger.
//
// On the data directory of an etcd, an Election comes first, and ends in a restored directory.
//
// Invariants:
//
//  1. Only peers exchange messages (State.Admit). A node without a founding has no peers.
//  2. A node founds no cluster once it has heard of one on its machines.
//  3. Of the two sides of a fork, the later one stops and keeps its files.
//  4. Neither an empty node nor the later side of a fork stops a node with data.
//  5. A node that its cluster does not list becomes a member only by Settings.Join.
//
// docs/decisions/0042 has the reasons.
package lifecycle
