// Package machines simulates an operator who runs clusters on some machines: in one thread, from
// one seed. Package sim begins with one cluster whose nodes know each other by their IDs. Here a
// process has only its flags, its disk and an address, and finds its cluster as a real node does.
//
// Each process runs the real lifecycle.Machine and a real worker, on the memory engine.
//
//	world       virtual time, chance, machines by address, faults
//	machine     an address, flags, a disk, and a supervisor that restarts its process
//	process     stands for package node
//	network.go  stands for package transport: questions, handshakes, messages
//	cluster     what the operator means to run, and the writes that it has acknowledged
//	procedures  found, grow, remove, lose disks, cut the power, restore, upgrade, run a twin
//	takeover.go a founding on the data of a stopped etcd
//	etcddata.go what its members have, and damage to that
//
// A run fails unless:
//
//  1. After each procedure, every member serves every acknowledged write, and no other.
//  2. Nodes of two clusters from one template never connect.
//  3. No node with data stops, unless it was removed or a restore is under way.
//  4. A cluster that was founded anew stops once a node of the earlier one runs.
//  5. A removed node without --join does not become a member again.
//  6. A cluster that takes over from etcd has every entry that etcd has committed, and not the
//     data of a damaged minority.
package machines
