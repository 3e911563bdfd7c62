package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/notation"
)

const slowText = `Show the newest slow requests of all nodes, where their time went, and whose disk
is slow. The stages are:

  admission  waiting for authorization, for a limiter, or for a busy worker
  locks      waiting for keys that another transaction holds
  log sync   waiting for the disk of the named node
  quorum     waiting for followers, for a leader, or for the system shard
  engine     reading, evaluating and applying
  network    waiting for the named node, which is far away or hangs
  sending    the response is large, or the client reads it slowly

Users without the role root see only their own requests.`

func newSlow() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "slow",
		Short:             "Show slow requests and slow disks, and where the time went",
		Long:              slowText,
		Example:           "  miruvor slow\n  miruvor slow --since 10m --limit 100 -o json",
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	term.TakeArgument(cmd, "ENDPOINT", "endpoints")
	remote, output := AddRemote(cmd), term.NewChoice(term.OutputTable, term.OutputJSON)
	term.AddChoice(cmd, output, "output", "o", "output format")
	var q meter.SlowQuery
	cmd.Flags().IntVar(&q.Limit, "limit", meter.SlowLimitDefault, "the most requests to show")
	since := cmd.Flags().String("since", "",
		"only requests from this `time` on, such as 10m or 14:30")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if most := meter.SlowLimitMax; q.Limit < 1 || q.Limit > most {
			return term.Usagef("--limit is %d, it must be from 1 to %d", q.Limit, most)
		}
		var err error
		if q.Since, err = slowAge(*since, time.Now()); err != nil {
			return term.Usagef("--since is %q: %v", *since, err)
		}
		return remote.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
			report, err := client.Slow(ctx, q)
			switch {
			case err != nil:
				return err
			case output.Value == term.OutputJSON:
				return term.PrintJSON(cmd.OutOrStdout(), report)
			}
			return printSlow(cmd.OutOrStdout(), &report)
		})
	}
	return cmd
}

// slowAge returns the age of a time for meter.SlowQuery, in which 0 means all requests.
func slowAge(since string, now time.Time) (time.Duration, error) {
	if age, err := notation.Duration(cmp.Or(since, "0")); err == nil && age >= 0 {
		return age, nil
	}
	const ageMax = 365 * 24 * time.Hour // nodes refuse more
	t, err := notation.Time(since, now)
	return min(max(now.Sub(t), 1), ageMax), err
}

func printSlow(out io.Writer, report *meter.SlowReport) error {
	for _, finding := range report.Findings {
		fmt.Fprintln(out, term.Printable([]byte(finding)))
	}
	lines := []string{"", "NODE\tSLOW FROM\tSLOW REQUESTS\tLOG SYNC\tLONGEST SYNC"}
	var sources []meter.Source
	for _, n := range report.Nodes {
		if sources = append(sources, n.Source); n.Error == "" {
			lines = append(lines, strings.Join([]string{
				nameOrNone(n.Name), millisText(n.Threshold), notation.Grouped(n.Count),
				millisText(n.SyncMean), millisText(n.SyncMax),
			}, "\t"))
		}
	}
	if len(report.Requests) == 0 {
		fmt.Fprintln(out, "no slow requests")
	} else {
		lines = append(lines, "", "TIME\tTOOK\tNODE\tCALLER\tREQUEST\tSIZE\tSTAGES")
	}
	printScope(out, report.Scope, sources)
	for _, r := range report.Requests {
		lines = append(lines, slowLine(r))
	}
	return printColumns(out, lines)
}

func slowLine(r *meter.SlowRequest) string {
	layout, caller := time.TimeOnly, nameOrNone(r.Address)
	if time.Since(r.Time) > 12*time.Hour {
		layout = time.DateTime
	}
	if r.User != "" {
		caller = nameOrNone(r.User) + "@" + caller
	}
	if r.Tenant != "" {
		caller += " in " + r.Tenant
	}
	size, stages := notation.Size(r.RequestBytes+r.ResponseBytes), stagesText(r)
	if r.Count > 1 {
		size += ", " + notation.Grouped(r.Count) + " keys"
	}
	if r.Error != "" {
		stages += "; failed: " + r.Error
	}
	return strings.Join([]string{
		term.LocalTime(r.Time, layout), millisText(r.Duration), nameOrNone(r.Node), caller,
		r.Operation + " " + term.Shortened(r.KeysText(), cellRunesMax), size,
		term.Printable([]byte(stages)),
	}, "\t")
}

// stagesText lists the cause, and the other stages that took more than a fiftieth of the time.
func stagesText(r *meter.SlowRequest) string {
	parts := []string{millisText(r.Stages[r.Cause.Stage]) + " " + r.Cause.String()}
	longestFirst := func(a, b string) int { return cmp.Compare(r.Stages[b], r.Stages[a]) }
	for _, stage := range slices.SortedFunc(maps.Keys(r.Stages), longestFirst) {
		if took := r.Stages[stage]; stage != r.Cause.Stage && took > r.Duration/50 {
			parts = append(parts, millisText(took)+" "+strings.ReplaceAll(stage, "_", " "))
		}
	}
	return strings.Join(parts, ", ")
}
