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
	"unicode/utf8"

	"github.com/spf13/cobra"
	xterm "golang.org/x/term"

	"github.com/miruvor/miruvor/internal/cli/term"
)

// watchable are the commands with --watch: those whose answers people wait on.
var watchable = []string{"status", "node list", "shard list", "lease list", "lease ttl"}

// watchPause is the time between two answers of a command with --watch.
const watchPause = 2 * time.Second

func addWatchFlags(root *cobra.Command) {
	for _, path := range watchable {
		if cmd, _, _ := root.Find(strings.Fields(path)); cmd != root { // a test tries each
			addWatchFlag(cmd)
		}
	}
}

// addWatchFlag lets a command repeat itself. It goes on after errors, unless they are of usage.
func addWatchFlag(cmd *cobra.Command) {
	wanted := cmd.Flags().Bool("watch", false, "ask again every two seconds, until Ctrl-C")
	once := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !*wanted {
			return once(cmd, args)
		}
		out := cmd.OutOrStdout()
		defer cmd.SetOut(out)
		isJSON := cmd.Flag("output").Value.String() == term.OutputJSON
		return repeat(cmd.Context(), watchPause, func(ctx context.Context) error {
			var text bytes.Buffer
			cmd.SetOut(&text)
			err := once(cmd, args)
			switch {
			case ctx.Err() != nil:
				return nil
			case term.ExitCode(err) == term.ExitUsage:
				return err
			case isJSON: // for programs: one answer after the other, and nothing else
				if err != nil {
					term.Report(cmd.ErrOrStderr(), err)
				}
				_, err = io.Copy(out, &text)
				return err
			case err != nil:
				term.Report(&text, err)
			}
			return showScreen(out, fmt.Sprintf("%s\n\n%s", time.Now().Format(time.TimeOnly), &text))
		})
	}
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

// showScreen replaces a terminal's content by as much of text as fits. To other outputs
// it appends text.
func showScreen(out io.Writer, text string) error {
	file, ok := term.Raw(out).(*os.File)
	if !ok || !term.IsTerminal(out) {
		_, err := fmt.Fprintln(out, text)
		return err
	}
	text = term.Escaped(text)
	if width, height, err := xterm.GetSize(int(file.Fd())); err == nil && height > 1 {
		text = fitted(text, max(width, 1), height-1)
	}
	const home, clearBelow, clearRight = "\x1b[H", "\x1b[J", "\x1b[K"
	text = strings.ReplaceAll(text, "\n", clearRight+"\r\n") // the terminal may be raw
	_, err := fmt.Fprint(file, home, text, clearBelow)
	return err
}

// fitted returns the first lines of text that fit into a screen, where long lines wrap.
func fitted(text string, width, height int) string {
	end := 0
	for line := range strings.Lines(text) {
		if height -= (utf8.RuneCountInString(line) + width - 1) / width; height < 0 {
			break
		}
		end += len(line)
	}
	return text[:end]
}
