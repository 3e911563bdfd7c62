package ctl

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/notation"
)

type undoCommand struct {
	*Remote
	*keyRange
	output                  *term.Choice
	limit                   int
	dryRun, yes, dropLeases bool
}

func newUndo() *cobra.Command {
	u := &undoCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "undo REVISION [KEY]",
		Short: "Take back what one revision changed",
		Long: `Give the keys that a revision put or deleted their values and leases from before. A
key that was written since stays as it is, even if it was deleted again. miruvor
history finds the revision. KEY or --prefix restricts the undo to some of its keys.

It first shows what it would do, and on a terminal it asks. Many keys are restored
in several transactions. If it is interrupted, the same command does the rest.`,
		Example: `  miruvor undo 81234 --dry-run
  miruvor undo 81234
  miruvor undo 81234 --prefix app/ --yes`,
		Args:              cobra.RangeArgs(1, 2),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              u.run,
	}
	u.Remote, u.keyRange = AddRemote(cmd), addKeyRange(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&u.dryRun, "dry-run", false, "only show what it would do")
	flags.BoolVarP(&u.yes, "yes", "y", false, "skip the preview and the question")
	flags.BoolVar(&u.dropLeases, "drop-leases", false,
		"restore keys whose lease has ended, without a lease")
	flags.IntVar(&u.limit, "limit", 10, "name this many keys of each kind")
	term.AddChoice(cmd, u.output, "output", "o", "output format")
	return cmd
}

func (u *undoCommand) run(cmd *cobra.Command, args []string) error {
	job, err := u.preview(args)
	if err != nil {
		return err
	}
	var plan, done kvjson.Undo
	isJSON := u.output.Value == term.OutputJSON
	if u.dryRun || !u.yes && (!isJSON || term.CanAsk(cmd)) {
		if err := u.runJob(cmd, job, "keys checked", &plan); err != nil {
			return err
		}
		if u.dryRun || writesOf(&plan) == 0 {
			return u.answer(cmd, &plan, nil)
		}
		if err := u.confirm(cmd, &plan); err != nil {
			return err
		}
	}
	job.Method = http.MethodPost
	if err := u.runJob(cmd, job, "keys", &done); err != nil {
		if !backup.IsFinal(err) || errors.Is(err, kv.ErrStopped) {
			fmt.Fprintln(cmd.ErrOrStderr(),
				"miruvor: some keys may be restored; the same command does the rest")
		}
		return err
	}
	return u.answer(cmd, &done, plan.Counts)
}

// preview returns the request for the preview.
func (u *undoCommand) preview(args []string) (job httpclient.Job, _ error) {
	revision, err := parseRevision(args[0])
	if err != nil {
		return job, err
	}
	keys, err := u.keyOrKeys(args[1:])
	if err != nil {
		return job, err
	}
	query, err := reportQuery(keys, u.limit)
	if err != nil {
		return job, err
	}
	query.Set("revision", strconv.FormatInt(revision, 10))
	query.Set("drop_leases", strconv.FormatBool(u.dropLeases))
	return httpclient.Job{Method: http.MethodGet, Path: "/v1/undo", Query: query}, nil
}

func (u *undoCommand) confirm(cmd *cobra.Command, plan *kvjson.Undo) error {
	out := cmd.OutOrStdout()
	if u.output.Value == term.OutputJSON {
		out = cmd.ErrOrStderr()
	}
	noteScope(cmd, plan.Scope)
	if _, err := io.WriteString(out, u.describe(plan)); err != nil {
		return err
	}
	return term.Confirm(cmd, fmt.Sprintf("Change %s?", countOfKeys(writesOf(plan))))
}

// answer prints a report. It lists the keys unless a preview has shown the same counts.
func (u *undoCommand) answer(
	cmd *cobra.Command, r *kvjson.Undo, shown map[kvjson.UndoAction]int64,
) error {
	if shown == nil {
		noteScope(cmd, r.Scope)
	}
	if len(r.Keys) == 0 {
		return term.Nof("revision %d changed none of the keys; see miruvor history",
			int64(r.Undoes))
	}
	if u.output.Value == term.OutputJSON {
		return term.PrintJSON(cmd.OutOrStdout(), r)
	}
	text := fmt.Sprintf("revision %d, changed %s\n", int64(r.Revision), countOfKeys(writesOf(r)))
	if r.DryRun {
		text = "nothing was changed\n"
	}
	if !maps.Equal(shown, r.Counts) {
		text = u.describe(r) + text
	}
	_, err := io.WriteString(cmd.OutOrStdout(), text)
	return err
}

func writesOf(r *kvjson.Undo) int64 {
	return r.Counts[kvjson.UndoCreate] + r.Counts[kvjson.UndoReplace] + r.Counts[kvjson.UndoDelete]
}

var undoHeadings = map[kvjson.UndoAction]string{
	kvjson.UndoCreate:       "restore %s that it deleted",
	kvjson.UndoReplace:      "restore %s that it overwrote",
	kvjson.UndoDelete:       "delete %s that it created",
	kvjson.UndoAlready:      "skip %s, already undone",
	kvjson.UndoWrittenLater: "skip %s, written later",
	kvjson.UndoLeaseEnded:   "skip %s whose lease has ended (see --drop-leases)",
	kvjson.UndoTooLarge:     "skip %s, too large for max-request-bytes",
}

// describe lists the keys of a report under their actions.
func (u *undoCommand) describe(r *kvjson.Undo) string {
	var text strings.Builder
	fmt.Fprintf(&text, "undo of revision %d:\n", int64(r.Undoes))
	for _, action := range kvjson.UndoActions {
		left := r.Counts[action]
		if left > 0 {
			fmt.Fprintf(&text, "  "+undoHeadings[action]+"\n", countOfKeys(left))
		}
		for _, k := range r.Keys {
			if k.Action != action {
				continue
			}
			line := term.Shortened(u.Show(kvjson.Join(k.Key, k.KeyBase64)), borderRunesMax)
			if left--; k.WrittenAt != 0 {
				line += fmt.Sprintf("  (revision %d)", int64(k.WrittenAt))
			}
			fmt.Fprintf(&text, "    %s\n", line)
		}
		if left > 0 {
			fmt.Fprintf(&text, "    … and %s more\n", notation.Grouped(left))
		}
	}
	return text.String()
}
