package ctl

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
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
	diff     bool
}

func newHistory() *cobra.Command {
	h := &historyCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "history [KEY | --prefix P | --start A --end B]",
		Short: "Show when keys were written and deleted",
		Long: `Show the changes since the last compaction, the newest first. For a key, also a
deleted one, it shows each value. For a range it shows how many keys each revision
put and deleted. Without KEY and flags it is every key. miruvor undo takes
revisions back.

Times are local, and right to a second unless the table says otherwise. The table
shortens long values, and on a terminal shows what changed in them; -o json prints
them in full.`,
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
	h.addAt(cmd, h.keyOrKeys, &h.revision, "go back from this time")
	cmd.Flags().IntVar(&h.limit, "limit", 20, "show this many revisions")
	cmd.Flags().BoolVar(&h.deletes, "deletes", false, "show only deletions")
	cmd.Flags().BoolVar(&h.diff, "diff", false,
		"show what each put of KEY changed, also in a pipe")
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
	return h.print(cmd, &report, keys)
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

func (h *historyCommand) print(cmd *cobra.Command, r *kvjson.History, keys kv.Range) error {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	header, cells := "PUTS\tDELETES\tKEYS", h.rangeCells
	decodes := keys.IsPoint() &&
		(h.diff || term.IsTerminal(cmd.OutOrStdout()) && !cmd.Flags().Changed("diff"))
	if keys.IsPoint() {
		header = "CHANGE\tVALUE"
		cells = func(c *kvjson.Change) string { return versionCells(c, decodes) }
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
	_ = table.Flush() // a buffer has no errors
	rows := slices.Collect(strings.Lines(text.String()))
	for i := range r.Changes {
		if decodes {
			rows[1+i] += h.diffOf(cmd, keys.Start, r.Changes[i:])
		}
	}
	_, err := io.WriteString(cmd.OutOrStdout(), strings.Join(rows, ""))
	return err
}

// diffOf returns what the first of some changes has changed, if its row does not show that.
func (h *historyCommand) diffOf(cmd *cobra.Command, key []byte, changes []kvjson.Change) string {
	c := &changes[0]
	value := kvjson.Join(c.Value, c.ValueBase64)
	isShown := term.Shortened(term.Printable(value), shownValueMax) == string(value)
	if c.Version <= 1 || isShown && !h.diff {
		return ""
	}
	if len(changes) > 1 {
		return shortDiff(kvjson.Join(changes[1].Value, changes[1].ValueBase64), value, c.Revision)
	}
	var before []byte
	if err := h.do(cmd, func(ctx context.Context, client *httpclient.Client) (err error) {
		before, err = valueBefore(ctx, client, &kv.KeyValue{Key: key, ModRevision: c.Revision})
		return err
	}); err != nil {
		return "    (" + term.OneLine(err) + ")\n"
	}
	return shortDiff(before, value, c.Revision)
}

func (h *historyCommand) rangeCells(c *kvjson.Change) string {
	keys := term.Shortened(h.Show(kvjson.Join(c.Key, c.KeyBase64)), borderRunesMax)
	if last := kvjson.Join(c.LastKey, c.LastKeyBase64); last != nil {
		keys += " … " + term.Shortened(h.Show(last), borderRunesMax)
	}
	return notation.Grouped(c.Puts) + "\t" + notation.Grouped(c.Deletes) + "\t" + keys
}

func versionCells(c *kvjson.Change, decodes bool) string {
	if c.Deletes > 0 {
		return "delete\t-"
	}
	value := valueCell(kvjson.Join(c.Value, c.ValueBase64), decodes)
	if c.Lease != 0 {
		value += fmt.Sprintf("  (lease %d)", int64(c.Lease))
	}
	return "put\t" + value
}

// timeOfChange returns the local time of a change, with its precision if that is over a second.
func timeOfChange(c *kvjson.Change) string {
	text := term.LocalTime(c.Time, time.DateTime)
	switch span := c.Time.Sub(c.Earliest); {
	case c.Earliest.IsZero():
		return text + " or earlier"
	case span > time.Second:
		return fmt.Sprintf("%s or up to %v earlier", text, span.Round(time.Second))
	}
	return text
}
