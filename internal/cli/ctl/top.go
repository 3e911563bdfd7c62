package ctl

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/api/survey"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/notation"
)

const topText = `Show who loads the cluster, and below that miruvor status, until q or Ctrl-C.

Each table has the requests of all nodes, the heaviest rows first. IN and OUT are the
bytes of keys and values. MEAN and MAX are latencies. LAG is by how many revisions the
slowest watch is behind. A prefix includes the longer ones that begin with it.
The table by caller tells which user and address loads which prefix. The table by
holder has what each tenant, user or address holds now, such as unread events.

Users without the role root see only their own requests.`

// lagNoted is the lag of a watch, in revisions, from which top points it out.
const lagNoted = 100

// topCommand shows the load and the status repeatedly.
type topCommand struct {
	*statusCommand
	query meter.TopQuery
	by    *term.Choice
	every time.Duration
	once  bool
}

func newTop() *cobra.Command {
	t := &topCommand{
		statusCommand: &statusCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)},

		by: term.NewChoice("all", "user", "address", "connection", "operation", "prefix", "caller",
			"tenant", "holder"),

		query: meter.TopQuery{Sort: meter.TopOrders[0]},
	}
	cmd := &cobra.Command{
		Use:               "top",
		Short:             "Show the load by user, address, operation and prefix, live",
		Long:              topText,
		Example:           "  miruvor top\n  miruvor top --once --by prefix --sort bytes",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              t.run,
	}
	term.TakeArgument(cmd, "ENDPOINT", "endpoints")
	t.Remote = AddRemote(cmd)
	term.AddChoice(cmd, t.output, "output", "o", "output format; json implies --once")
	term.AddChoice(cmd, t.by, "by", "", "the table to show")
	term.ChoiceVar(cmd, &t.query.Sort, meter.TopOrders, "sort", "", "order of the rows")
	flags := cmd.Flags()
	flags.IntVar(&t.query.Limit, "limit", 0, "rows of each table; else 4, or 20 with --by or json")
	flags.DurationVar(&t.query.Window, "window", meter.WindowDefault, "time to average over")
	flags.BoolVar(&t.once, "once", false, "print the load once, and exit")
	flags.BoolVar(&t.all, "all", false, "list every shard, however many there are")
	flags.DurationVar(&t.every, "every", 2*time.Second, "time between two looks")
	return cmd
}

// complete checks the flags, and chooses a limit at which the tables fit into a screen.
func (t *topCommand) complete() error {
	switch q := &t.query; {
	case t.every < 100*time.Millisecond:
		return term.Usagef("--every is %v, it must be 100ms at least", t.every)
	case q.Window < time.Second || q.Window > meter.WindowMax:
		return term.Usagef("--window is %v, it must be from 1s to %v", q.Window, meter.WindowMax)
	case q.Limit < 0 || q.Limit > meter.TopLimitMax:
		return term.Usagef("--limit is %d, it must be from 1 to %d", q.Limit, meter.TopLimitMax)
	case q.Limit == 0 && t.by.Value == "all" && t.output.Value == term.OutputTable:
		q.Limit = 4
	case q.Limit == 0:
		q.Limit = 20
	}
	return nil
}

func (t *topCommand) run(cmd *cobra.Command, _ []string) error {
	if err := t.complete(); err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	if t.once || t.output.Value == term.OutputJSON {
		return t.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
			return t.printLoad(ctx, client, out)
		})
	}
	client, err := t.open()
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, restore := term.UntilQuit(cmd.Context(), cmd.InOrStdin(), out)
	defer restore()
	return repeat(ctx, t.every, func(ctx context.Context) error {
		var text bytes.Buffer
		if t.look(ctx, client, &text); ctx.Err() != nil {
			return nil
		}
		return showScreen(out, text.String())
	})
}

// look prints the current load and status.
func (t *topCommand) look(ctx context.Context, client *httpclient.Client, out *bytes.Buffer) {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	fmt.Fprint(out, time.Now().Format(time.TimeOnly), "  ")
	views := t.askAll(ctx)
	if err := survey.Usable(views); err != nil {
		fmt.Fprintln(out, err)
		return
	}
	state := merge(views)
	if !state.Serves && len(state.Troubles) > 0 { // the status may not fit into the screen
		fmt.Fprintln(out, state.Troubles[0])
	}
	if err := t.printLoad(ctx, client, out); err != nil {
		fmt.Fprintln(out, "the load is unknown:", err)
	}
	fmt.Fprintln(out)
	_ = state.print(out, t.all) // a buffer has no errors
}

func (t *topCommand) printLoad(ctx context.Context, c *httpclient.Client, out io.Writer) error {
	report, err := c.Top(ctx, t.query)
	if err != nil {
		return err
	}
	if t.output.Value == term.OutputJSON {
		return term.PrintJSON(out, report)
	}
	total := report.Total
	fmt.Fprintf(out, "%s writes/s, %s reads/s, %s errors/s, %s watches, %s events/s\n",
		perSecond(total.Writes), perSecond(total.Reads), perSecond(total.Errors),
		notation.Grouped(total.Watches), perSecond(total.Events))
	if total.WatchLag >= lagNoted && t.query.Sort != "lag" { // its row may be too light to show
		fmt.Fprintf(out, "a watch is %s revisions behind; --sort lag shows whose\n",
			notation.Grouped(total.WatchLag))
	}
	printScope(out, report.Scope, report.Nodes)
	var lines []string
	for _, table := range []struct {
		by   string
		rows []meter.Row
	}{
		{"tenant", report.Tenants},
		{"user", report.Users},
		{"address", report.Addresses},
		{"prefix", report.Prefixes},
		{"caller", report.Callers},
		{"operation", report.Operations},
		{"connection", report.Connections},
	} {
		usual := table.by != "tenant" || len(table.rows) > 0
		if t.by.Value == "all" && usual || t.by.Value == table.by {
			lines = append(lines, loadLines(table.by, table.rows)...)
		}
	}
	if t.by.Value == "holder" || t.by.Value == "all" && len(report.Holders) > 0 {
		lines = append(lines, holderLines(report.Holders)...)
	}
	return printColumns(out, lines)
}

// holderLines returns an empty line and a table.
func holderLines(holders []kv.Holder) []string {
	lines := []string{
		"", "HOLDER\tREQUESTS\tANSWERS\tEVENTS\tCALLS\tCONNS\tSTREAMS\tWATCHES\tLEASES\tJOBS\t" +
			"FILES\tBCRYPT\tWAIT",
	}
	for _, h := range holders {
		row := []string{h.Name}
		for _, bytes := range []int64{h.RequestBytes, h.AnswerBytes, h.EventBytes} {
			row = append(row, notation.Size(bytes))
		}
		for _, n := range []int64{
			h.Requests, h.Connections, h.Streams, h.Watches, h.Leases, h.Jobs, h.Files,
			h.PasswordChecks, h.Waiting,
		} {
			row = append(row, notation.Grouped(n))
		}
		lines = append(lines, strings.Join(row, "\t"))
	}
	return lines
}

// loadLines returns an empty line and a table. All have the same columns, so that tables align.
func loadLines(by string, rows []meter.Row) []string {
	head := strings.ToUpper(by) + "\tREQ/S\tERR/S\tIN/S\tOUT/S\tMEAN\tMAX\tWATCHES\tLAG"
	lines := []string{strings.Repeat("\t", strings.Count(head, "\t")), head}
	for _, r := range rows {
		lines = append(lines, strings.Join([]string{
			rowName(r), perSecond(r.Requests), perSecond(r.Errors),
			notation.Size(int64(r.RequestBytes)), notation.Size(int64(r.ResponseBytes)),
			millisText(r.LatencyMean), millisText(r.LatencyMax),
			notation.Grouped(r.Watches), notation.Grouped(r.WatchLag),
		}, "\t"))
	}
	return lines
}

// rowName returns the name of a row, after its caller if it has one.
func rowName(r meter.Row) string {
	name := nameOrNone(r.Name)
	if r.Tenant != "" {
		name += " in " + r.Tenant
	}
	switch {
	case r.User != "":
		return nameOrNone(r.User) + "@" + nameOrNone(r.Address) + " on " + name
	case r.Address != "":
		return nameOrNone(r.Address) + " on " + name
	}
	return name
}

// perSecond formats a rate. One that is above 0 never shows as 0.
func perSecond(rate float64) string {
	if rate > 0 && rate < 0.95 {
		return fmt.Sprintf("%.1f", max(rate, 0.1))
	}
	return notation.Grouped(int64(rate + 0.5))
}
