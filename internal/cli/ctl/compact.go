package ctl

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/notation"
)

type compactCommand struct {
	*Remote
	output *term.Choice
	at     *term.At
	dryRun bool
}

func newCompact() *cobra.Command {
	c := &compactCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "compact REVISION",
		Short: "Delete history older than a revision",
		Long: `Delete the history older than a revision, on all nodes. The newest version
of each key stays. Reads and watches below that revision are refused from then on;
the space is reclaimed in the background. It prints the cluster's current revision.`,
		Example:           "  miruvor compact 1000\n  miruvor compact --at '1 hour ago'",
		Args:              c.checkArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              c.run,
	}
	c.Remote = AddRemote(cmd)
	c.at = term.AddAt(cmd, "keep the history from this time on, in place of REVISION")
	cmd.Flags().BoolVar(&c.dryRun, "dry-run", false, "only show what it would do")
	term.AddChoice(cmd, c.output, "output", "o", "output format")
	return cmd
}

// parseRevision parses the argument REVISION.
func parseRevision(text string) (int64, error) {
	revision, err := notation.Whole(text)
	if err != nil || revision <= 0 {
		return 0, term.Usagef("REVISION is %q, it must be a positive whole number", text)
	}
	return revision, nil
}

func (c *compactCommand) checkArgs(cmd *cobra.Command, args []string) error {
	if c.at.Given() && len(args) == 0 {
		return nil
	}
	return cobra.ExactArgs(1)(cmd, args)
}

func (c *compactCommand) run(cmd *cobra.Command, args []string) (err error) {
	var oldest int64
	if len(args) == 1 {
		if oldest, err = parseRevision(args[0]); err != nil {
			return err
		}
	}
	if err := c.resolve(cmd, kv.Range{}, c.at, &oldest); err != nil {
		return err
	}
	return c.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		if c.dryRun {
			return c.preview(ctx, cmd, client, kv.Revision(oldest))
		}
		current, err := client.Compact(ctx, kv.Revision(oldest))
		if err != nil {
			return err
		}
		c.noteTenants(cmd, "")
		if c.output.Value == term.OutputJSON {
			return term.PrintJSON(cmd.OutOrStdout(),
				kvjson.Compacted{Revision: current, Compacted: kv.Revision(oldest)})
		}
		return printRevision(cmd, c.output, current)
	})
}

// preview fails like the compaction if the revision is in the future, or compacted by now.
func (c *compactCommand) preview(
	ctx context.Context, cmd *cobra.Command, store kv.Store, oldest kv.Revision,
) error {
	resp, err := store.Range(ctx,
		kv.RangeRequest{Range: kv.PointRange([]byte{0}), Revision: oldest, CountOnly: true})
	if err != nil {
		return err
	}
	if c.noteTenants(cmd, ""); c.output.Value == term.OutputJSON {
		return term.PrintJSON(cmd.OutOrStdout(),
			map[string]any{"revision": resp.Revision, "compacted": oldest, "dry_run": true})
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(),
		"it would delete the history before revision %d, of %d\nnothing was changed\n",
		int64(oldest), int64(resp.Revision))
	return err
}
