package ctl

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
)

// watchable are the commands with --watch: those whose answers people wait on.
var watchable = []string{"status", "node list", "shard list", "lease list", "lease ttl"}

// watchPause is the time between two answers of a command with --watch.
const watchPause = 2 * time.Second

func addWatchFlags(root *cobra.Command) {
	for _, path := range watchable {
		cmd, _, _ := root.Find(strings.Fields(path)) // a test tries each
		addWatchFlag(cmd)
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
