package ctl

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/api/kvjson"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

type compactCommand struct {
	*Remote
	output *term.Choice
}

func newCompact() *cobra.Command {
	c := &compactCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "compact REVISION",
		Short: "Delete history older than a revision",
		Long: `Delete the history older than a revision, in the whole cluster. The newest version
of each key stays. Reads and watches below that revision are refused from then on;
the space is reclaimed in the background. It prints the cluster's current revision.`,
		Example:           "  miruvor compact 1000",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              c.run,
	}
	c.Remote = AddRemote(cmd)
	term.AddChoice(cmd, c.output, "output", "o", "output format")
	return cmd
}

func (c *compactCommand) run(cmd *cobra.Command, args []string) error {
	oldest, err := notation.Whole(args[0])
	if err != nil || oldest <= 0 {
		return term.Usagef("REVISION is %q, it must be a positive whole number", args[0])
	}
	return c.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		current, err := client.Compact(ctx, kv.Revision(oldest))
		if err != nil {
			return err
		}
		if c.output.Value == term.OutputJSON {
			return term.PrintJSON(cmd.OutOrStdout(),
				kvjson.Compacted{Revision: current, Compacted: kv.Revision(oldest)})
		}
		return printRevision(cmd, c.output, current)
	})
}
