package ctl

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
)

type compareCommand struct {
	*Remote
	output *term.Choice
}

func newCompare() *cobra.Command {
	c := &compareCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "compare",
		Short: "Compare all replicas now, and verify the files of all nodes",
		Long: `Compare the replicas of every shard and tenant, and have every node verify the
checksums of its data files. The cluster does both by itself, but more slowly.

A replica that differs from the majority is set aside and rebuilt. The exit code is 1
if anything differs, is damaged, or could not be checked. It needs the role root.`,
		Example: "  miruvor compare\n  miruvor compare -o json",
		Args:    cobra.ExactArgs(0), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: c.run,
	}
	c.Remote = AddRemote(cmd)
	term.AddChoice(cmd, c.output, "output", "o", "output format")
	return cmd
}

func (c *compareCommand) run(cmd *cobra.Command, _ []string) error {
	var result kv.Comparison
	job := httpclient.Job{Method: http.MethodPost, Path: httpclient.ComparePath}
	err := c.runJob(cmd, job, "shards", &result)
	switch out := cmd.OutOrStdout(); {
	case err != nil:
	case c.output.Value == term.OutputJSON:
		err = term.PrintJSON(out, result)
	case len(result.Problems) > 0:
		err = term.PrintLines(out, result.Problems, strings.Clone)
	default:
		_, err = fmt.Fprintf(out, "no replica of the %d shards differs, and no file is damaged\n",
			result.Shards)
	}
	if err == nil && len(result.Problems) > 0 {
		return errors.New("not all data is known to be sound: see miruvor status")
	}
	return err
}
