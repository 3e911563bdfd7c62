package ctl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	xterm "golang.org/x/term"

	"github.com/miruvor/miruvor/internal/api/survey"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

// topCommand shows the status repeatedly.
type topCommand struct {
	*statusCommand
	every time.Duration
	// last is the revision of the previous status.
	last kv.Revision
	at   time.Time
}

func newTop() *cobra.Command {
	t := &topCommand{statusCommand: &statusCommand{output: term.NewChoice(term.OutputTable)}}
	cmd := &cobra.Command{
		Use:               "top",
		Short:             "Show the cluster's status and write throughput, live",
		Long:              "Show miruvor status live, with the write throughput, until Ctrl-C.",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              t.run,
	}
	term.TakeArgument(cmd, "ENDPOINT", "endpoints")
	t.Remote = AddRemote(cmd)
	cmd.Flags().BoolVar(&t.all, "all", false, "list every shard, however many there are")
	cmd.Flags().DurationVar(&t.every, "every", 2*time.Second, "time between two looks")
	return cmd
}

func (t *topCommand) run(cmd *cobra.Command, _ []string) error {
	if t.every < 100*time.Millisecond {
		return term.Usagef("--every is %v, it must be 100ms at least", t.every)
	}
	return repeat(cmd.Context(), t.every, func(ctx context.Context) error {
		var text bytes.Buffer
		if t.look(ctx, &text); ctx.Err() != nil {
			return nil
		}
		return showScreen(cmd.OutOrStdout(), text.String())
	})
}

// repeat calls show at intervals, until it fails or ctx ends. Ctrl-C is the normal end.
func repeat(ctx context.Context, every time.Duration, show func(context.Context) error) error {
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for ctx.Err() == nil {
		if err := show(ctx); err != nil {
			return err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
	if errors.Is(context.Cause(ctx), term.ErrInterrupted) {
		return nil
	}
	return ctx.Err()
}

// look prints the current status.
func (t *topCommand) look(ctx context.Context, out io.Writer) {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	now := time.Now()
	fmt.Fprint(out, now.Format(time.TimeOnly))
	views := t.askAll(ctx)
	if err := survey.Usable(views); err != nil {
		t.last = 0
		fmt.Fprintf(out, "  %v\n", err)
		return
	}
	state := merge(views)
	if t.last > 0 && state.Revision >= t.last {
		rate := float64(state.Revision-t.last) / now.Sub(t.at).Seconds()
		fmt.Fprintf(out, "  %s writes/s", notation.Grouped(int64(rate+0.5)))
	}
	t.last, t.at = state.Revision, now
	fmt.Fprint(out, "\n\n")
	_ = state.print(out, t.all) // a buffer has no errors
}

// showScreen replaces a terminal's content by as much of text as fits. To other outputs
// it appends text.
func showScreen(out io.Writer, text string) error {
	file, ok := out.(*os.File)
	if !ok || !term.IsTerminal(out) {
		_, err := fmt.Fprintln(out, text)
		return err
	}
	if _, height, err := xterm.GetSize(int(file.Fd())); err == nil && height > 1 {
		lines := strings.SplitAfter(text, "\n")
		text = strings.Join(lines[:min(len(lines), height-1)], "")
	}
	const home, clearBelow, clearRight = "\x1b[H", "\x1b[J", "\x1b[K"
	text = strings.ReplaceAll(text, "\n", clearRight+"\n")
	_, err := fmt.Fprint(out, home, text, clearBelow)
	return err
}
