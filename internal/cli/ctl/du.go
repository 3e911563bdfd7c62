package ctl

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/notation"
)

type duCommand struct {
	*Remote
	*term.KeySyntax
	output            *term.Choice
	prefix, separator string
	depth, limit      int
}

func newDu() *cobra.Command {
	d := &duCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "du",
		Short: "Show which prefixes take the most space",
		Long: `Show the largest folders and keys below a prefix, in the whole cluster. A folder is
a prefix that ends with the separator, and includes all below it.

LIVE is the size of the current keys and values. HISTORY is that of the earlier
versions and deletions, which VERSIONS counts and miruvor compact frees. Sizes are
for one replica, before compression. Other clients are served meanwhile.`,
		Example: `  miruvor du
  miruvor du /registry/ --depth 2
  miruvor du --separator : -o json`,
		RunE: d.run,
	}
	d.Remote, d.KeySyntax = AddRemote(cmd), term.AddKeySyntax(cmd)
	cmd.ValidArgsFunction = d.completeKeys
	term.TakeArgument(cmd, "PREFIX", "prefix")
	flags := cmd.Flags()
	flags.StringVar(&d.prefix, "prefix", "", "the keys that begin with this")
	flags.IntVarP(&d.depth, "depth", "d", 1, "levels of folders, 0 for the total alone")
	flags.StringVar(&d.separator, "separator", "/", "what ends the name of a folder")
	flags.IntVar(&d.limit, "limit", 30, "show this many of the largest")
	term.AddChoice(cmd, d.output, "output", "o", "output format")
	return cmd
}

func (d *duCommand) run(cmd *cobra.Command, _ []string) error {
	prefix, err := d.Parse("PREFIX", d.prefix)
	if err != nil {
		return err
	}
	query, err := reportQuery(kv.Range{}, d.limit)
	if err != nil {
		return err
	}
	query.Set("prefix", string(prefix))
	query.Set("separator", d.separator)
	query.Set("depth", strconv.Itoa(d.depth))
	var report kvjson.DiskUsage
	job := httpclient.Job{Method: http.MethodGet, Path: "/v1/du", Query: query}
	if err := d.runJob(cmd, job, "keys", &report); err != nil {
		return err
	}
	if noteScope(cmd, report.Scope); d.output.Value == term.OutputJSON {
		return term.PrintJSON(cmd.OutOrStdout(), report)
	}
	return d.print(cmd.OutOrStdout(), &report)
}

func (d *duCommand) print(out io.Writer, r *kvjson.DiskUsage) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	row := func(u kvjson.Usage, name string) {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t  %s\n",
			notation.Grouped(u.Keys), notation.Size(u.Bytes),
			notation.Size(u.HistoryBytes), notation.Grouped(u.HistoryVersions), name)
	}
	fmt.Fprintln(table, "KEYS\tLIVE\tHISTORY\tVERSIONS\t  PREFIX")
	for _, u := range r.Folders {
		row(u, term.Shortened(d.Show(u.Name()), borderRunesMax))
	}
	if row(r.Total, "(total)"); r.Omitted > 0 {
		fmt.Fprintf(table, "%s more are not shown; see --limit\n", notation.Grouped(r.Omitted))
	}
	if len(r.Tenants) > 0 {
		fmt.Fprintln(table, "\nKEYS\tWITH HISTORY\t  TENANT")
	}
	for _, t := range r.Tenants {
		fmt.Fprintf(table, "%s\t%s\t  %s\n", notation.Grouped(t.Keys), notation.Size(t.Bytes),
			t.Name)
	}
	if more := r.OmittedTenants - len(r.Tenants); more > 0 {
		fmt.Fprintf(table, "%d more of the tenants are not shown; see miruvor tenant list\n", more)
	}
	return table.Flush()
}
