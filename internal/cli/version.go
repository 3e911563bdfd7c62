package cli

import (
	"fmt"
	"io"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/server"
)

const platform = runtime.GOOS + "/" + runtime.GOARCH

// printVersion prints the version as text.
func printVersion(w io.Writer) error {
	_, err := fmt.Fprintf(w, "miruvor %s (%s, %s)\n", server.Version(), runtime.Version(), platform)
	return err
}

func newVersion() *cobra.Command {
	output := term.NewChoice(term.OutputTable, term.OutputJSON)
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if output.Value == term.OutputJSON {
				return term.PrintJSON(cmd.OutOrStdout(), map[string]string{
					"version": server.Version(), "go": runtime.Version(), "platform": platform,
				})
			}
			return printVersion(cmd.OutOrStdout())
		},
	}
	term.AddChoice(cmd, output, "output", "o", "output format")
	return cmd
}
