package cli

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/server/process"
)

func newConfig() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "config",
		Short:   "Check a configuration file",
		GroupID: term.GroupServer,
		Args:    cobra.ExactArgs(0),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	output := term.NewChoice(term.OutputTable, term.OutputJSON)
	check := &cobra.Command{
		Use:   "check FILE",
		Short: "Validate a configuration file of miruvor start",
		Long: `Read a configuration file as miruvor start --config does, with the environment and
the certificates that the file names, and print what the node would be. If something is
wrong, print each problem with its line, and exit with 2. Nothing is started or changed.`,
		Example: `  sudo miruvor config check /etc/miruvor.yaml`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return checkConfig(cmd, args[0], os.Environ(), output.Value)
		},
	}
	term.AddChoice(check, output, "output", "o", "output format")
	cmd.AddCommand(check)
	return cmd
}

func checkConfig(cmd *cobra.Command, path string, environ []string, output string) error {
	start := &startCommand{}
	if err := start.command().Flags().Set("config", path); err != nil {
		return err
	}
	config, err := start.configure(environ)
	if err != nil {
		return err
	}
	for _, warning := range start.settings.Warnings {
		fmt.Fprintf(cmd.ErrOrStderr(), "miruvor: %s\n", warning)
	}
	// The file may be for a larger machine.
	if err := process.CheckCache(config.Node.CacheBytes); err != nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "miruvor: it would not start here: %v\n", err)
	}
	if output == term.OutputJSON {
		return term.PrintJSON(cmd.OutOrStdout(), map[string]string{
			"file": path, "name": config.Node.Name, "client": config.ClientURL(),
			"peer": config.Node.AdvertisePeer, "data": config.Node.Dir,
		})
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is right: node %s, %s\n", path,
		config.Node.Name, describeAddresses(config))
	return err
}
