package ctl

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
)

func TestWatchableCommandsHaveTheirFlags(t *testing.T) {
	for _, path := range watchable {
		cmd, _, err := testRoot().Find(strings.Fields(path))
		if err != nil || cmd.CommandPath() != "miruvor "+path || cmd.Flag("watch") == nil ||
			cmd.Flag("output") == nil {
			t.Errorf("%s is %s: %v", path, cmd.CommandPath(), err)
		}
	}
}

// TestWatchRepeatsACommand, whose second answer is an error, until Ctrl-C.
func TestWatchRepeatsACommand(t *testing.T) {
	clock := regexp.MustCompile(`\d\d:\d\d:\d\d\n\n`)
	for args, want := range map[string]struct {
		code      int
		out, errs string
	}{
		"":                {term.ExitOK, "1\n", ""},
		"--watch":         {term.ExitOK, "@1\n\n@miruvor: no answer\n\n@3\n\n", ""},
		"--watch -o json": {term.ExitOK, "1\n3\n", "miruvor: no answer\n"},
		"--watch wrong":   {term.ExitUsage, "", "miruvor: wrong\n"},
	} {
		synctest.Test(t, func(t *testing.T) {
			runs := 0
			cmd := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
			cmd.RunE = func(cmd *cobra.Command, args []string) error {
				if len(args) > 0 {
					return term.Usagef("%s", args[0])
				}
				if runs++; runs == 2 {
					return errors.New("no answer")
				}
				_, err := fmt.Fprintln(cmd.OutOrStdout(), runs)
				return err
			}
			term.AddChoice(cmd, term.NewChoice(term.OutputTable, term.OutputJSON), "output", "o",
				"")
			addWatchFlag(cmd)
			ctx, cancel := context.WithTimeoutCause(t.Context(), 5*time.Second, term.ErrInterrupted)
			defer cancel()
			var out, errs strings.Builder
			code := execute(ctx, cmd, append([]string{"--output=table"}, strings.Fields(args)...),
				&out, &errs)
			shown := clock.ReplaceAllString(out.String(), "@")
			if code != want.code || shown != want.out || errs.String() != want.errs {
				t.Errorf("%q: %d, %q, %q", args, code, shown, &errs)
			}
		})
	}
}
