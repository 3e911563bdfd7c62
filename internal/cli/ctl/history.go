package ctl

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/notation"
)

type historyCommand struct {
	*Remote
	*keyRange
	output   *term.Choice
	revision int64
	limit    int
	deletes  bool
}

func newHistory() *cobra.Command {
	h := &historyCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "history [KEY | --prefix P | --start A --end B]",
		Short: "Show when keys were written and deleted",
		Long: `Show the changes since the last compaction, the newest first. For a key, also a
deleted one, it shows each value. For a range it shows how many keys each revision
put and deleted. Without KEY and flags it is every key. miruvor undo takes a
revision back.

Times are local, and right to a second unless the table says otherwise. The table
shortens long values; -o json prints them in full.`,
		Example: `  miruvor history greeting
  miruvor history --deletes
  miruvor history --prefix app/ --at '10 minutes ago'`,
		Args:                  cobra.MaximumNArgs(1),
		DisableFlagsInUseLine: true,
		RunE:                  h.run,
	}
	h.Remote, h.keyRange = AddRemote(cmd), addKeyRange(cmd)
	cmd.ValidArgsFunction = h.completeKeys
	cmd.Flags().Int64Var(&h.revision, "revision", 0, "go back from this revision, else from now")
	h.addAt(cmd, &h.revision, "go back from this time")
	cmd.Flags().IntVar(&h.limit, "limit", 20, "show this many revisions")
	cmd.Flags().BoolVar(&h.deletes, "deletes", false, "show only deletions")
	term.AddChoice(cmd, h.output, "output", "o", "output format")
	return cmd
}

func (h *historyCommand) run(cmd *cobra.Command, args []string) error {
	keys, err := h.keyOrKeys(args)
	if err != nil {
		return err
	}
	query, err := reportQuery(keys, h.limit)
	if err != nil {
		return err
	}
	query.Set("revision", strconv.FormatInt(h.revision, 10))
	query.Set("deletes", strconv.FormatBool(h.deletes))
	var report kvjson.History
	job := httpclient.Job{Method: http.MethodGet, Path: "/v1/history", Query: query}
	if err := h.runJob(cmd, job, "versions", &report); err != nil {
		return err
	}
	noteScope(cmd, report.Scope)
	switch {
	case h.output.Value == term.OutputJSON:
		return term.PrintJSON(cmd.OutOrStdout(), report)
	case len(report.Changes) == 0:
		return h.nothingFound(&report, keys)
	}
	return h.print(cmd.OutOrStdout(), &report, keys.IsPoint())
}

func (h *historyCommand) nothingFound(r *kvjson.History, keys kv.Range) error {
	text := "no changes were found"
	if h.deletes {
		text = "no deletions were found"
	}
	if r.Compacted > 0 {
		text += fmt.Sprintf(" since revision %d; earlier ones are compacted", int64(r.Compacted))
	}
	if keys.IsPoint() {
		text += "; for the keys that begin with it, write --prefix " + h.Mention(keys.Start)
	}
	return term.Nof("%s", text)
}

func (h *historyCommand) print(out io.Writer, r *kvjson.History, isKey bool) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	header, cells := "PUTS\tDELETES\tKEYS", h.rangeCells
	if isKey {
		header, cells = "CHANGE\tVALUE", versionCells
	}
	fmt.Fprintln(table, "REVISION\tTIME\t"+header)
	for _, c := range r.Changes {
		fmt.Fprintf(table, "%d\t%s\t%s\n", int64(c.Revision), timeOfChange(&c), cells(&c))
	}
	if r.Next != 0 {
		fmt.Fprintf(table, "--revision %d shows earlier changes\n", int64(r.Next))
	} else if r.Compacted != 0 {
		fmt.Fprintf(table, "the history before revision %d is compacted\n", int64(r.Compacted))
	}
	return table.Flush()
}

func (h *historyCommand) rangeCells(c *kvjson.Change) string {
	keys := term.Shortened(h.Show(kvjson.Join(c.Key, c.KeyBase64)), borderRunesMax)
	if last := kvjson.Join(c.LastKey, c.LastKeyBase64); last != nil {
		keys += " … " + term.Shortened(h.Show(last), borderRunesMax)
	}
	return notation.Grouped(c.Puts) + "\t" + notation.Grouped(c.Deletes) + "\t" + keys
}

func versionCells(c *kvjson.Change) string {
	if c.Deletes > 0 {
		return "delete\t-"
	}
	value := term.Shortened(term.Printable(kvjson.Join(c.Value, c.ValueBase64)), shownValueMax)
	if c.Lease != 0 {
		value += fmt.Sprintf("  (lease %d)", int64(c.Lease))
	}
	return "put\t" + value
}

// timeOfChange returns the local time of a change, with its precision if that is over a second.
func timeOfChange(c *kvjson.Change) string {
	text := c.Time.Local().Format(time.DateTime)
	switch span := c.Time.Sub(c.Earliest); {
	case c.Earliest.IsZero():
		return text + " or earlier"
	case span > time.Second:
		return fmt.Sprintf("%s or up to %v earlier", text, span.Round(time.Second))
	}
	return text
}
