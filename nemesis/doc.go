// Command nemesis tests a cluster under faults: real processes, real packets, real
// files. It starts nodes in network namespaces that it creates, puts load on them
// through etcd's clients and HTTP, injects faults by a schedule drawn from a seed, and
// checks all responses to clients and watches against one history. The report has a
// chart of the run.
//
//	go run ./nemesis -time 30m -seed 7 -nodes 5 -out DIR
//	go run ./nemesis -time 30m -seed 7 -nodes 5 -list      # only print the schedule
//	go run ./nemesis -claims -out DIR                      # check status and events instead
//
//	nemesis ── netlab.Isolated ──▶ nemesis, first process of its own namespaces
//	    schedule ── faults ──▶ netlab: links        ─┐
//	             │             signals, files, disks ├▶ n1 … n5: this program as
//	             └── commands on standard input ─────┘  a node (node_linux.go)
//	    load ── clientv3, HTTP ──▶ n1 … n5 ──▶ history ── judge ──▶ report
//
// The nodes run the code of package cli, on a file system and a clock that can fail on
// request, and optionally with a deliberate bug (node.Config.SetTestOptions). The
// program for users has no such options.
//
//  1. The schedule is a pure function of the seed, the time and the nodes. The run is
//     not: processes and packets have their own time.
//  2. A fault ends when its time is up, whatever its effect, and all are removed
//     before the verdict.
//  3. A node may end by itself only where a fault says so.
//
// It needs Linux, TUN, and either root or user namespaces. It exits with 0 if it has
// found no problem, 1 if it has, 2 for wrong usage, and 77 if it may not create the
// network.
package main
