// Package offline has the commands that work on files and call no cluster: check, recover, restore,
// reset-root and cert. It also opens and describes backups for other commands.
package offline

import "github.com/spf13/cobra"

// AddCommands adds the commands to root, which must have the group term.GroupServer.
func AddCommands(root *cobra.Command) {
	root.AddCommand(newCheck(), newRecover(), newRestore(), newResetRoot(), newCert())
}
