package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/eventlog"
)

const eventsText = `Show what has happened in the cluster, the newest last. The kinds are:

  alarm      an alarm was raised or cleared
  backup     a backup was made or removed, or has failed
  command    an administrator's command, with its user
  election   a node became the leader of a shard
  finding    a fault that status names begins or ends
  merge      two shards became one
  move       the replicas of a shard change
  node       a node started, stops, is down, is back, joins or has left
  promotion  a follower or a standby changes its state
  repair     data was rebuilt, recovered or restored
  split      a shard became two

It needs no quorum. Users without the role root see only the health of nodes.`

const (
	followPause = time.Second
	// followOverlap is how far --follow looks back for the events of a node that was cut off.
	followOverlap = time.Hour
)

func newEvents() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show elections, faults, repairs and administrators' commands",
		Long:  eventsText,
		Example: "  miruvor events --since 1h\n  miruvor events --kind node,finding --node n2\n" +
			"  miruvor events --follow -o json",
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	term.TakeArgument(cmd, "ENDPOINT", "endpoints")
	remote, output := AddRemote(cmd), term.NewChoice(term.OutputTable, term.OutputJSON)
	term.AddChoice(cmd, output, "output", "o", "output format")
	var q eventlog.Query
	flags := cmd.Flags()
	flags.IntVar(&q.Limit, "limit", eventlog.LimitDefault, "the most events to show")
	flags.StringSliceVar(&q.Kinds, "kind", nil, "only these `kinds`, with commas")
	flags.StringVar(&q.Node, "node", "", "only events about the node with this `name`")
	since := flags.String("since", "", "only events from this `time` on, such as 10m or 14:30")
	follow := flags.BoolP("follow", "f", false, "go on printing new events, until Ctrl-C")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := completeQuery(&q, *since); err != nil {
			return err
		}
		p := &eventPrinter{cmd: cmd, asJSON: output.Value == term.OutputJSON}
		if *follow {
			return p.follow(remote, q)
		}
		return remote.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
			report, err := client.Events(ctx, q)
			if err != nil {
				return err
			}
			return p.printReport(&report)
		})
	}
	return cmd
}

func completeQuery(q *eventlog.Query, since string) error {
	if most := eventlog.LimitMax; q.Limit < 1 || q.Limit > most {
		return term.Usagef("--limit is %d, it must be from 1 to %d", q.Limit, most)
	}
	if since != "" {
		if err := q.SetSince(since, time.Now()); err != nil {
			return term.Usagef("--since is %q, %v", since, err)
		}
	}
	if err := q.Check(); err != nil {
		return term.Usagef("%v", err)
	}
	return nil
}

type eventPrinter struct {
	cmd    *cobra.Command
	asJSON bool
	// nodeWidth only grows, so that the columns of --follow stay in line.
	nodeWidth int
	// For --follow, known has the times of events by their IDs, and noted is the last note.
	known map[string]time.Time
	noted string
}

func (p *eventPrinter) printReport(report *eventlog.Report) error {
	out := p.cmd.OutOrStdout()
	if p.asJSON {
		return term.PrintJSON(out, report)
	}
	if len(report.Events) == 0 {
		fmt.Fprintln(out, "no events")
	}
	if err := p.print(report.Events); err != nil {
		return err
	}
	_, err := io.WriteString(out, gapsText(report))
	return err
}

// follow goes on while the cluster does not answer, once it has.
func (p *eventPrinter) follow(remote *Remote, q eventlog.Query) error {
	client, err := remote.open()
	if err != nil {
		return err
	}
	defer client.Close()
	first, since := q.Limit, q.Since
	q.Limit = eventlog.LimitMax
	return repeat(p.cmd.Context(), followPause, func(ctx context.Context) error {
		limited, cancel := context.WithTimeout(ctx, remote.timeout)
		defer cancel()
		report, err := client.Events(limited, q)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && (p.known == nil || errors.Is(err, kv.ErrUnauthenticated)):
			return err
		case err != nil:
			p.note(fmt.Sprintf("trying again: %v\n", err))
			return nil
		}
		p.note(gapsText(&report))
		if p.known == nil && q.Within > 0 {
			since = report.Time.Add(-q.Within)
		}
		recent := report.Time.Add(-followOverlap)
		q.Since, q.Within = slices.MaxFunc([]time.Time{since, recent}, time.Time.Compare), 0
		return p.print(p.news(report.Events, first, q.Since))
	})
}

// news returns the events that it has not seen, at its first call only the newest. It forgets those
// before since.
func (p *eventPrinter) news(all []eventlog.Event, newest int, since time.Time) []eventlog.Event {
	if p.known == nil {
		p.known = map[string]time.Time{}
	} else {
		newest = len(all)
	}
	all = slices.DeleteFunc(all, func(e eventlog.Event) bool {
		_, known := p.known[e.ID]
		p.known[e.ID] = e.Time
		return known
	})
	maps.DeleteFunc(p.known, func(_ string, at time.Time) bool { return at.Before(since) })
	return all[max(0, len(all)-newest):]
}

func (p *eventPrinter) note(text string) {
	if text != p.noted {
		fmt.Fprint(p.cmd.ErrOrStderr(), text)
	}
	p.noted = text
}

func (p *eventPrinter) print(events []eventlog.Event) error {
	const row = "%-19s  %-9s  %-*s  %s\n"
	out, isFirst := p.cmd.OutOrStdout(), p.nodeWidth == 0
	for i := range events {
		p.nodeWidth = max(p.nodeWidth, len("NODE"), len(nameOrNone(events[i].Node)))
	}
	if isFirst && len(events) > 0 && !p.asJSON {
		fmt.Fprintf(out, row, "TIME", "KIND", p.nodeWidth, "NODE", "EVENT")
	}
	for _, e := range events {
		var err error
		if p.asJSON {
			err = term.PrintJSON(out, e)
		} else {
			_, err = fmt.Fprintf(out, row, term.LocalTime(e.Time, time.DateTime),
				nameOrNone(e.Kind), p.nodeWidth, nameOrNone(e.Node), eventText(&e))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func eventText(e *eventlog.Event) string {
	text := term.Printable([]byte(e.Message))
	if cause := e.Details["cause"]; cause != "" {
		text += ": " + term.Printable([]byte(cause))
	}
	add := func(name, value string) {
		if value = term.Printable([]byte(value)); value[0] != '"' && strings.Contains(value, " ") {
			value = strconv.Quote(value)
		}
		text += "  " + name + "=" + value
	}
	if e.User != "" {
		add("user", e.User)
	}
	for _, name := range slices.Sorted(maps.Keys(e.Details)) {
		if name != "cause" && name != "finding" && name != "remedy" { // status has the remedy
			add(name, e.Details[name])
		}
	}
	if !slices.Contains(e.SeenBy, e.Node) {
		add("seen_by", strings.Join(e.SeenBy, ","))
	}
	return text
}

// gapsText returns a line for each thing that a report leaves out.
func gapsText(report *eventlog.Report) string {
	var text strings.Builder
	var omitted []string
	for _, kind := range slices.Sorted(maps.Keys(report.Omitted)) {
		omitted = append(omitted, fmt.Sprintf("%s %d", kind, report.Omitted[kind]))
	}
	if len(omitted) > 0 {
		fmt.Fprintf(&text, "older events need --kind or a higher --limit: %s\n",
			strings.Join(omitted, ", "))
	}
	for _, n := range report.Unanswered {
		fmt.Fprintf(&text, "%s did not answer, so its latest events may be missing: %s\n",
			nameOrNone(n.Name), n.Error)
	}
	if report.Restricted {
		text.WriteString("only the health of nodes; the role root sees all\n")
	}
	return text.String()
}
