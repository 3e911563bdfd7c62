// Package node runs one node of a cluster: it gives the pure workers below it threads,
// time, disk and network, and implements kv.Store and kv.Maintainer for the APIs above
// it.
//
// It owns the clock and every goroutine of a running node, and the order in which they start and
// stop. Decisions are made by the packages in core, which the simulator runs too. Package datadir
// has the data directory, and package repair all that is done to a stopped node.
//
//	Range, Txn ──> inbox ─┐                  ┌─> transport ──> peers
//	peers ──> transport ──┼─> thread: worker ┼─> writer (log, one fsync for all)
//	ticker ───────────────┤     one pass     ├─> snapshot streams
//	writer: saved ────────┘                  └─> waiting callers
//
// Node starts and stops its parts, which share the resources:
//
//	store           requests of clients, and their limits
//	threads         one worker each
//	hub             the watches
//	membership      founds, joins and leaves, as package lifecycle decides
//	mapKeeper       follows the shard map, and changes it on the system shard's leader
//	clusterAdmin    changes of the map that administrators ask for
//	statusRounds    the status of all nodes
//	snapshotSender  snapshots of shards, sent and received
//	space           free space on the disk, and the alarm of the quota
//
// Goroutines: one thread for each worker, the ticker, the log's writer, the transport's, one
// each for hub, membership, mapKeeper, statusRounds, space and scheduled backups, one for each
// snapshot in transfer, and some for a moment to read ahead. Stop waits for all of them.
package node
