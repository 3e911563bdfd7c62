// Package worker is one thread of a node as a pure state machine: some of the node's
// replicas, and a share of its client requests.
//
// A worker splits each client request (a call) into requests to shards (shard calls),
// which package shardrpc sends. It asks the oracle for revisions, and coordinates
// transactions over several shards. The worker with the system shard's replica also
// drives package control. It has no goroutine, clock or socket: package node runs
// several workers on goroutines, the simulator runs whole clusters of them in one.
// Inputs are methods; Process then handles them, and returns the effects.
//
//	client ──Submit──> call ──shard call──> replica here, or Request to another node
//	                     ^                                         │
//	Reply <──────────────┴─────────────── Response <───────────────┘
//
// The type Worker takes the inputs and runs the passes. Each of its parts has a type:
//
//	calls          requests of clients and of the worker itself, until they are answered
//	sequencer      commits transactions over several shards in batches
//	Replicas       the replicas here, and what all of them are told
//	schedule       the replicas that a pass looks at
//	idleShards     ticks the replicas of idle shards, and joins their heartbeats
//	sentBundles,
//	heardBundles   let most of these replicas sleep
//	elections      rate-limits the elections of many replicas
//	moves          lets leaders add replicas a few at a time
//	lifecycle      opens, creates and deletes replicas
//	tenants        creates their replicas, and drives their control planes
//	Snapshots      which snapshots are needed here, and their installation
//	removalChecks  asks whether replicas here were removed
//	Comparisons    lets the leaders compare their replicas in turn
//	witnessing     keeps an old copy of the data directory out of elections
//	mapSteps       reports the steps of splits and merges to the system shard
//	Revisions      asks the oracle for revisions; under load in rounds
//	closeRequests  asks leaders to close revisions
//	systemMonitor  follows the leader and the alarms of the system shard; announces maps
//
// A shard is served by worker shard mod Count, on every node alike. Requests
// and answers between workers of one node travel as messages too.
//
// Invariants:
//
//  1. Every Submit gets exactly one Reply, at its deadline at the latest.
//  2. A write is sent a second time only if the first certainly did nothing.
//  3. now is read after the inputs of a pass were received: a lease that holds at now
//     held when they arrived.
package worker
