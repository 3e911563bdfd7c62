// Package ctl has the commands that call a running cluster, such as put, status and backup.
//
// A command parses its arguments, calls the cluster through package httpclient, and prints the
// response. Remote has the flags that all of them share: endpoints, timeout, TLS and user.
package ctl

import (
	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
)

// AddCommands adds the commands to root, which must have the group term.GroupServer.
func AddCommands(root *cobra.Command) {
	root.AddGroup(&cobra.Group{ID: term.GroupClient, Title: "Clients:"})
	root.AddCommand(newPut(), newGet(), newDel(), newScan(), newTxn(), newWatch(), newLease(),
		newLoad(), newDump(), newUser(), newRole(), newAuth(), newCompact(), newStatus(), newTop(),
		newSlow(), newEvents(),
		newNode(), newShard(), newAlarm(), newBench(), newBackup(), newImport(), newRebuild(),
		newPromote(), newCompare())
	root.AddCommand(newDu(), newHistory(), newUndo(), newTenant(), newContext(), newDashboard())
	addWatchFlags(root)
}
