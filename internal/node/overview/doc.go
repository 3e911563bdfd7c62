// Package overview merges the status of all nodes into one view of the cluster, and
// describes its problems in words.
//
// It sends no requests: its callers ask the nodes and pass the answers to Merge. For a
// shard the leader's status counts, or else the most advanced replica's; a node counts
// as down only if no other node is connected to it.
package overview
