package term

import "github.com/spf13/cobra"

// WithSubcommands adds subs to a command that does nothing itself.
func WithSubcommands(cmd *cobra.Command, subs ...*cobra.Command) *cobra.Command {
	cmd.GroupID, cmd.Args = GroupClient, cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		return Usagef("unknown command %q, %s --help lists all", args[0], cmd.CommandPath())
	}
	cmd.AddGroup(&cobra.Group{ID: GroupClient, Title: "Commands:"})
	cmd.AddCommand(subs...)
	return cmd
}

// The groups of commands in the help.
const (
	GroupServer = "server"
	GroupClient = "client"
)

// TakeArgument lets cmd take the value of a flag as its only argument, too: miruvor scan
// user/ is miruvor scan --prefix user/. name is the argument's name in the usage.
func TakeArgument(cmd *cobra.Command, name, flag string) {
	cmd.Use += " [" + name + "]"
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) != 1 {
			return cobra.NoArgs(cmd, args)
		}
		if cmd.Flags().Changed(flag) {
			return Usagef("%s: %q is one argument too many, as --%s is given", cmd.Name(), args[0],
				flag)
		}
		if err := cmd.Flags().Set(flag, args[0]); err != nil {
			return cmd.FlagErrorFunc()(cmd, err)
		}
		return nil
	}
}
