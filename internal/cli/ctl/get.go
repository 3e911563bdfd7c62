package ctl

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/cli/valuetext"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// reading has the flags of every read.
type reading struct {
	revision     int64
	serializable bool
}

func addReading(cmd *cobra.Command, remote *Remote, keys keysOfArgs) *reading {
	r := &reading{}
	cmd.Flags().Int64Var(&r.revision, "revision", 0, "read the keys as of this revision")
	remote.addAt(cmd, keys, &r.revision, "read the keys as of this time")
	cmd.Flags().BoolVar(&r.serializable, "serializable", false,
		"read the endpoint's own replica: lower latency, but\npossibly stale")
	return r
}

func (r *reading) request(keys kv.Range) (kv.RangeRequest, error) {
	if r.revision < 0 {
		return kv.RangeRequest{}, term.Usagef("--revision is %d, it must be positive", r.revision)
	}
	return kv.RangeRequest{
		Range: keys, Revision: kv.Revision(r.revision), Serializable: r.serializable,
	}, nil
}

// getCommand prints a key or, with flags for a range, works like scan.
type getCommand struct {
	scanCommand
	diff bool
}

func newGet() *cobra.Command {
	g := &getCommand{
		scanCommand: scanCommand{
			output: term.NewChoice(term.OutputRaw, term.OutputTable, term.OutputJSON),
		},
	}
	cmd := &cobra.Command{
		Use:   "get KEY | --prefix P | --start A --end B",
		Short: "Print the value of a key, or a range of keys",
		Long: `Print the value of a key, byte by byte. On a terminal, an object of Kubernetes is
decoded, and control characters are escaped. With -o table or -o json the key's revisions
are shown too. A range is printed as by miruvor scan.`,
		Example: `  miruvor get greeting
  miruvor get photo > photo.jpg
  miruvor get greeting --revision 7 -o json
  miruvor get greeting --diff
  miruvor get --prefix user/`,
		Args:                  cobra.MaximumNArgs(1),
		DisableFlagsInUseLine: true,
		RunE:                  g.run,
	}
	g.addFlags(cmd)
	cmd.Flags().BoolVar(&g.diff, "diff", false, "show what the write of the value changed")
	cmd.ValidArgsFunction = g.completeKeys
	return cmd
}

func (g *getCommand) run(cmd *cobra.Command, args []string) error {
	isWhole := !g.keysOnly && !g.count
	switch {
	case len(args) == 0 && !g.given():
		return term.Usagef("no key is named: give KEY, or --prefix, --start or --end")
	case len(args) == 1 && g.given():
		return term.Usagef("KEY goes not with --prefix, --start or --end")
	case g.diff && (len(args) == 0 || !isWhole || cmd.Flags().Changed("output")):
		return term.Usagef("--diff is for the value of one KEY, without --output")
	case len(args) == 0 || !isWhole:
		if g.output.Value == term.OutputRaw && cmd.Flags().Changed("output") {
			return term.Usagef(
				"--output raw is for the value of one KEY; a range has table and json")
		}
		return g.scanCommand.run(cmd, args)
	}
	key, err := g.One(args[0])
	if err != nil {
		return err
	}
	req, err := g.reading.request(kv.PointRange(key))
	if err != nil {
		return err
	}
	return g.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		resp, err := client.Range(ctx, req)
		if err != nil {
			return err
		}
		if len(resp.KVs) == 0 {
			return term.Nof("there is no key %s", g.Show(key))
		}
		pair := &resp.KVs[0]
		if !g.diff {
			return g.answer(cmd, pair)
		}
		before, err := valueBefore(ctx, client, pair)
		if err == nil {
			_, err = io.WriteString(cmd.OutOrStdout(), valuetext.Diff(before, pair.Value))
		}
		return err
	})
}

func (g *getCommand) answer(cmd *cobra.Command, pair *kv.KeyValue) error {
	out := cmd.OutOrStdout()
	switch g.output.Value {
	case term.OutputJSON:
		_, err := out.Write(append(kvjson.AppendKeyValue(nil, pair, false), '\n'))
		return err
	case term.OutputTable:
		table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
		fmt.Fprintf(table, "key\t%s\nvalue\t%s\n", g.Show(pair.Key), term.Printable(pair.Value))
		fmt.Fprintf(table, "created\trevision %d\nchanged\trevision %d\nversion\t%d\n",
			int64(pair.CreateRevision), int64(pair.ModRevision), pair.Version)
		if pair.Lease != 0 {
			fmt.Fprintf(table, "lease\t%d\n", int64(pair.Lease))
		}
		return table.Flush()
	}
	object, isObject := valuetext.Kubernetes(pair.Value)
	if isObject && term.IsTerminal(out) && !cmd.Flags().Changed("output") {
		_, err := io.WriteString(out, object.String())
		return err
	}
	if _, err := out.Write(pair.Value); err != nil {
		return err
	}
	if term.IsTerminal(out) {
		_, err := fmt.Fprintln(out)
		return err
	}
	return nil
}
