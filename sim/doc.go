// Package sim simulates whole clusters in one thread, from one seed: the core
// that nodes run, with faults at any moment.
//
// It simulates time, order, chance, the network and the disks. Everything else is the
// real code: package member and the workers with their replicas, oracle and routing,
// the raft log on a file system that can lose unsynced data, the memory engine, the
// wire's encoding. Only the goroutines of package node are missing; thread and disk
// stand for them.
//
//	scheduler         the queue of events, virtual time, the one source of chance
//	cluster           a run: build, wait for leaders, inject faults, heal, check
//	node              a process: its disk outlives it, its memory does not
//	thread            a worker: takes all inputs, reads the clock, makes a pass
//	hub               a node's end of watches, run as a thread runs a worker
//	disk              appends and syncs as raftlog.Writer does, each step an event
//	network           delays, drops, repeats, reorders; stream is its part for snapshots
//	faults            crashes, power losses, wipes, pauses, partitions, stalls, forgotten promises
//	mapChanges        new and leaving nodes; moves, splits and merges of shards
//	StepFault         a fault at one step of a transaction over several shards
//	recovery          loses nodes for good, and recovers as an operator does (Config.Recover)
//	revert            reverts all machines to snapshots of different moments (Config.Revert)
//	release           what a node tells and understands until it is upgraded (Config.Upgrade)
//	tenant            a key space with its own clients and History; some come and go
//	comparisonTruth   which replicas may differ when they are compared; changes a value silently
//	client            random operations, one after the other, never repeated
//	task              a client's operations; some tasks keep an invariant of their own
//	leaseClient       grants leases: keeps some alive, lets others expire, revokes some
//	compactionClient  compacts, and reads just above and just below
//	alarmClient       raises, clears and lists alarms
//	watcher           watches any keys from any revision, reads slowly, goes on elsewhere
//	History           the answers to clients, and the replicas' final contents
//	savedHistories    keeps commits that replicas sweep after a compaction, for History
//	checker           checks a History against a reference (model) by revision;
//	                  promises and lists look at answers alone; leases and
//	                  compactions have checkers of their own
//
// A Cluster is the same cluster without chance: a test drives it step by step (packages
// scenarios and move).
//
// To prove the checkers, TestMutants breaks one rule of the core after the other
// (package mutant) and requires that a check fails. mutations has more bugs, which are
// compiled in one by one.
//
// A state that no run reaches is not checked, so a campaign runs many seeds and steers
// them towards rare states:
//
//	pool      processes that simulate, each one seed after the other
//	probe     detects rare states from outside of the core
//	tally     adds up the results of the seeds, and names the states never reached
//	steering  chooses which rare state the next run leads towards (Steered)
//	shrinker  reduces a failing run to a short story
//
// Invariants:
//
//  1. A Config decides everything: equal ones make equal traces, to the last event.
//  2. Faults stay within those that the store promises to survive: clocks keep the
//     lease's bound unless reads trust none, directories are lost one at a time, and
//     the network never repeats a client's write. Only a recovery goes beyond them.
//  3. After heal, every cluster answers again within bounded time.
//
// FOUND.md lists what it found. docs/internals/fault-injection.md tells how to use it.
package sim
