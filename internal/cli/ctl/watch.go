package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

type watchCommand struct {
	*Remote
	*keyRange
	output   *term.Choice
	revision int64
	at       *term.At
	limit    int
	prev     bool
	noPut    bool
	noDelete bool
	// shown is the number of changes printed.
	shown int
}

func newWatch() *cobra.Command {
	w := &watchCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "watch [KEY | --prefix P | --start A --end B]",
		Short: "Print what changes, until Ctrl-C",
		Long: `Print the changes of a key or a range as they happen, in order, until Ctrl-C. Without
KEY and flags it is every key. If a node fails, the watch continues on another without
missing or repeating a change, and waits while no node can be reached. The table
shortens long values; -o json prints them in full, one change on each line.`,
		Example: `  miruvor watch greeting
  miruvor watch --prefix user/ --prev
  miruvor watch --revision 7 --limit 10 -o json`,
		Args:                  cobra.MaximumNArgs(1),
		DisableFlagsInUseLine: true,
		RunE:                  w.run,
	}
	w.Remote, w.keyRange = AddRemote(cmd), addKeyRange(cmd)
	cmd.ValidArgsFunction = w.completeKeys
	flags := cmd.Flags()
	flags.Int64Var(&w.revision, "revision", 0, "start with the changes of this revision, else now")
	w.at = w.addAt(cmd, w.keyOrKeys, &w.revision, "start with the changes after this time")
	flags.BoolVar(&w.prev, "prev", false, "print the previous value too")
	flags.BoolVar(&w.noPut, "no-put", false, "leave puts out")
	flags.BoolVar(&w.noDelete, "no-delete", false, "leave deletions out")
	flags.IntVar(&w.limit, "limit", 0, "stop after this many changes, 0 for never")
	term.AddChoice(cmd, w.output, "output", "o", "output format")
	return cmd
}

func (w *watchCommand) run(cmd *cobra.Command, args []string) error {
	req, err := w.request(args)
	if err != nil {
		return err
	}
	err = w.follow(cmd, req)
	if errors.Is(context.Cause(cmd.Context()), term.ErrInterrupted) {
		return nil // this is the normal end
	}
	return err
}

func (w *watchCommand) request(args []string) (kv.WatchRequest, error) {
	req := kv.WatchRequest{
		From: kv.Revision(w.revision), PrevKV: w.prev, NoPut: w.noPut, NoDelete: w.noDelete,
	}
	switch {
	case w.revision < 0:
		return req, term.Usagef("--revision is %d, it must be positive", w.revision)
	case w.limit < 0:
		return req, term.Usagef("--limit is %d, it must not be negative", w.limit)
	case w.noPut && w.noDelete:
		return req, term.Usagef("--no-put and --no-delete leave nothing")
	case w.at.Given():
		req.From++ // that revision was written before the time
	}
	var err error
	req.Range, err = w.keyOrKeys(args)
	return req, err
}

// follow prints the events of a watch. The timeout is for its creation only.
func (w *watchCommand) follow(cmd *cobra.Command, req kv.WatchRequest) error {
	client, err := w.open()
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithCancelCause(cmd.Context())
	defer cancel(nil)
	term.WhenUnread(cmd.OutOrStdout(), func() { cancel(term.ErrUnread) })
	stream, err := client.Watch(ctx)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	defer stream.Close()
	late := time.AfterFunc(w.timeout, func() {
		cancel(fmt.Errorf("the watch did not begin within %v", w.timeout))
	})
	_, err = stream.Add(req)
	late.Stop()
	for err == nil && !w.done() {
		var resp kv.WatchResponse
		if resp, err = stream.Next(ctx); err == nil {
			err = w.print(cmd.OutOrStdout(), &resp)
		}
	}
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

func (w *watchCommand) done() bool { return w.limit > 0 && w.shown >= w.limit }

// print prints a response at once.
func (w *watchCommand) print(out io.Writer, resp *kv.WatchResponse) error {
	if resp.Compacted != 0 {
		return kv.Because(kv.ErrCompacted, "the changes before revision %[1]d have been "+
			"compacted; begin with --revision %[1]d", int64(resp.Compacted))
	}
	var text []byte
	decodes := term.IsTerminal(out)
	for i := range resp.Events {
		if w.done() {
			break
		}
		if w.output.Value == term.OutputJSON {
			text = append(kvjson.AppendEvent(text, &resp.Events[i], nil), '\n')
		} else {
			text = w.appendRow(text, &resp.Events[i], decodes)
		}
		w.shown++
	}
	_, err := out.Write(text)
	return err
}

// appendRow appends a row of the table, with the header before the first. Only the
// first columns are aligned, since later rows are not known yet.
func (w *watchCommand) appendRow(text []byte, event *kv.Event, decodes bool) []byte {
	if w.shown == 0 {
		text = append(text, "REVISION  CHANGE  KEY  VALUE\n"...)
	}
	change, value := "put", "  "+valueCell(event.KV.Value, decodes)
	if event.Deleted {
		change, value = "delete", ""
	}
	text = fmt.Appendf(text, "%-8d  %-6s  %s%s", int64(event.KV.ModRevision), change,
		w.Show(event.KV.Key), value)
	if event.Prev != nil {
		text = fmt.Appendf(text, "  (was %s)", valueCell(event.Prev.Value, decodes))
	}
	return append(text, '\n')
}
