// Package ctl has the commands that call a running cluster, such as put, status and backup.
//
// A command parses its arguments, calls the cluster through package httpclient, and prints the
// response. Remote has the flags that all of them share: endpoints, timeout, TLS and user.
package ctl

import (
	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
)

// commands has the constructor of each command, by its name.
var commands = map[string]func() *cobra.Command{
	"alarm": newAlarm, "auth": newAuth, "backup": newBackup, "bench": newBench,
	"compact": newCompact, "compare": newCompare, "context": newContext,
	"dashboard": newDashboard, "del": newDel, "du": newDu, "dump": newDump, "events": newEvents,
	"get": newGet, "history": newHistory, "import": newImport, "lease": newLease, "load": newLoad,
	"node": newNode, "promote": newPromote, "put": newPut, "rebuild": newRebuild, "role": newRole,
	"scan": newScan, "shard": newShard, "slow": newSlow, "status": newStatus, "tenant": newTenant,
	"top": newTop, "txn": newTxn, "undo": newUndo, "user": newUser, "watch": newWatch,
}

// AddCommands adds the commands to root, which must have the group term.GroupServer. If wanted
// names one of them, it adds only that one and returns true: building all takes a tenth of a short
// command's time.
func AddCommands(root *cobra.Command, wanted string) (found bool) {
	root.AddGroup(&cobra.Group{ID: term.GroupClient, Title: "Clients:"})
	_, found = commands[wanted]
	for name, build := range commands {
		if !found || name == wanted {
			root.AddCommand(build())
		}
	}
	addWatchFlags(root)
	return found
}
