// Package datadir owns a node's data directory: its description, its lock, its permissions and the
// volumes that it is on. It does not interpret what the engine and the log contain.
//
//	node.json   the Description
//	LOCK        held while a process uses the directory
//	DIVERGED    if it exists, the node does not serve
//	.events     the events of the cluster (package eventlog)
//	engine/     the storage engine that node.json names (package storage)
//	log/        the Raft log of all shards
//	.replicas/  replicas that differed from the majority (package aside)
//
// etcd.go has what else a node keeps there if it runs in the place of etcd.
//
// Invariants:
//
//  1. node.json is read before anything is changed, so a refused directory stays as it was.
//  2. node.json is replaced atomically and durably.
//  3. A new directory gets node.json first, then the log, then the engine.
//
// See docs/internals/disk-format.md.
package datadir
