package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/offline"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/inspect"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/notation"
)

type undoCommand struct {
	*Remote
	*keyRange
	span        spanFlags
	output      *term.Choice
	match       []string
	from        string
	dryRun, yes bool

	req    inspect.UndoRequest
	isOpen bool // the span was given without an end
	client *httpclient.Client
	// saved is the span as the backups have it, once the cluster has turned out not to.
	saved *inspect.SavedSpan
}

func newUndo() *cobra.Command {
	u := &undoCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "undo REVISION[..[LAST]] [KEY] | --since TIME [KEY]",
		Short: "Take back what a revision, or a span of them, changed",
		Long: `Give the keys that were put or deleted in a span their values and leases from before.
A key that was written after the span stays as it is, even if it was deleted again.
miruvor history finds the revisions. KEY, --prefix and --match choose among the keys.
If the span is compacted, the keys come from the backups.

It first shows what it would do, and on a terminal it asks. Many keys are restored
in several transactions. If it is interrupted, run it again with the same revisions.`,
		Example: `  miruvor undo 81234 --dry-run
  miruvor undo 81234..81290 --prefix app/
  miruvor undo --since 14:30 --match /registry/namespaces/shop --match '/registry/**/shop/*'`,
		Args:                  u.checkArgs,
		ValidArgsFunction:     cobra.NoFileCompletions,
		DisableFlagsInUseLine: true,
		RunE:                  u.run,
	}
	u.Remote, u.keyRange = AddRemote(cmd), addKeyRange(cmd)
	u.span.add(cmd)
	flags := cmd.Flags()
	flags.StringArrayVar(&u.match, "match", nil,
		"only keys that fit this `pattern`: * is any text without /,\n"+
			"** is any text; may be repeated")
	flags.StringVar(&u.from, "from", "",
		"s3://BUCKET/PREFIX or the folder of the backups, else\nthe cluster's --backup-to")
	offline.AddDecryption(cmd)
	flags.BoolVar(&u.dryRun, "dry-run", false, "only show what it would do")
	flags.BoolVarP(&u.yes, "yes", "y", false, "skip the preview and the question")
	flags.BoolVar(&u.req.DropLeases, "drop-leases", false,
		"restore keys whose lease has ended, without a lease")
	flags.IntVar(&u.req.Limit, "limit", 10, "name this many keys of each kind")
	term.AddChoice(cmd, u.output, "output", "o", "output format")
	return cmd
}

func (u *undoCommand) checkArgs(cmd *cobra.Command, args []string) error {
	if cmd.Flags().Changed("since") {
		return cobra.MaximumNArgs(1)(cmd, args)
	}
	return cobra.RangeArgs(1, 2)(cmd, args)
}

func (u *undoCommand) run(cmd *cobra.Command, args []string) (err error) {
	if err := u.parse(cmd, args); err != nil {
		return err
	}
	if u.client, err = u.open(); err != nil {
		return err
	}
	defer u.client.Close()
	shown, isOver, err := u.prepare(cmd)
	if isOver || err != nil {
		return err
	}
	if u.span.isGivenByTime() || u.isOpen {
		fmt.Fprintf(cmd.ErrOrStderr(), "miruvor: if this is interrupted, %s does the rest\n",
			u.again())
	}
	done, err := u.undo(cmd, false)
	if err != nil {
		if kv.IsTemporary(err) || errors.Is(err, kv.ErrUnreachable) || cmd.Context().Err() != nil ||
			errors.Is(err, kv.ErrNoSpace) {
			fmt.Fprintf(cmd.ErrOrStderr(),
				"miruvor: some keys may be restored; %s does the rest\n", u.again())
		}
		return err
	}
	return u.answer(cmd, done, shown)
}

// prepare makes the plan if it is needed, and ends an open span. shown is as for answer.
func (u *undoCommand) prepare(
	cmd *cobra.Command,
) (shown map[kvjson.UndoAction]int64, isOver bool, _ error) {
	shows := !u.yes && (u.output.Value != term.OutputJSON || term.CanAsk(cmd))
	if !u.dryRun && !shows && !u.isOpen && !u.span.isGivenByTime() {
		return nil, false, nil
	}
	plan, err := u.undo(cmd, true)
	if err != nil {
		return nil, true, err
	}
	if u.dryRun || writesOf(plan) == 0 {
		return nil, true, u.answer(cmd, plan, nil)
	}
	// What is written from now on is not in the plan, nor in a second attempt.
	u.req.Last = plan.Last
	if err := u.checkTime(cmd, plan); err != nil {
		return nil, true, err
	}
	if shows {
		shown, err = u.confirm(cmd, plan)
	}
	return shown, false, err
}

// checkTime refuses a span by time that may take back an earlier undo. A relative time moves with
// each run, past the mistake.
func (u *undoCommand) checkTime(cmd *cobra.Command, plan *kvjson.Undo) error {
	if plan.Reverts != 0 && u.span.isGivenByTime() {
		return kv.Invalid("this may take back an undo that began at revision %d. To finish that, "+
			"give its span; to go on all the same, give the span %s", int64(plan.Reverts),
			u.revisions())
	}
	if u.saved == nil || !u.span.since.IsRelative() {
		return nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), u.timeout)
	defer cancel()
	_, err := u.client.UndoWrites(ctx)
	if err != nil {
		err = fmt.Errorf("a second run with this time would take back the first, since the "+
			"cluster can't record it (%w); give the span %s", err, u.revisions())
	}
	return err
}

// revisions returns the span as an argument.
func (u *undoCommand) revisions() string {
	return fmt.Sprintf("%d..%d", int64(u.req.Revision), int64(max(u.req.Revision, u.req.Last)))
}

// again names the command that repeats this one.
func (u *undoCommand) again() string {
	if u.span.isGivenByTime() || u.isOpen {
		return "the same command with the span " + u.revisions()
	}
	return "the same command"
}

// parse completes the request.
func (u *undoCommand) parse(cmd *cobra.Command, args []string) (err error) {
	if args, err = u.span.parse(cmd, args); err != nil {
		return err
	}
	if u.req.Keys, err = u.keyOrKeys(args); err != nil {
		return err
	}
	if u.Hex && u.match != nil {
		return term.Usagef("--match is text; it goes not with --hex")
	}
	if u.req.Match, err = inspect.ParsePatterns(u.match); err != nil {
		return term.Usagef("--match: %w", err)
	}
	if _, err := reportQuery(u.req.Keys, u.req.Limit); err != nil {
		return err
	}
	u.req.Revision, u.req.Last, err = u.span.resolve(cmd, u.Remote, u.req.Range())
	u.isOpen = u.req.Last == kv.RevisionMax
	return err
}

// undo plans the undo or carries it out: in the cluster, or with the backups.
func (u *undoCommand) undo(cmd *cobra.Command, dryRun bool) (*kvjson.Undo, error) {
	if u.saved == nil {
		report, err := u.inCluster(cmd, dryRun)
		if !errors.Is(err, kv.ErrCompacted) {
			return report, err
		}
		if err := u.readBackups(cmd); err != nil {
			return nil, term.Ended(cmd.Context(), kv.Because(kv.ErrCompacted,
				"the keys from before revision %d have been compacted, and %s",
				int64(u.req.Revision), term.OneLine(err)))
		}
	}
	report, err := u.saved.Undo(cmd.Context(), dryRun, new(inspect.Progress))
	return report, term.Ended(cmd.Context(), err)
}

func (u *undoCommand) inCluster(cmd *cobra.Command, dryRun bool) (*kvjson.Undo, error) {
	query, err := reportQuery(u.req.Keys, u.req.Limit)
	if err != nil {
		return nil, err
	}
	first := strconv.FormatInt(int64(u.req.Revision), 10)
	switch u.req.Last {
	case 0:
		query.Set("revision", first)
	case kv.RevisionMax:
		query.Set("first", first)
	default:
		query.Set("first", first)
		query.Set("last", strconv.FormatInt(int64(u.req.Last), 10))
	}
	query.Set("drop_leases", strconv.FormatBool(u.req.DropLeases))
	query["match"] = u.match
	job, unit := httpclient.Job{Method: http.MethodPost, Path: "/v1/undo", Query: query}, "keys"
	if dryRun {
		job.Method, unit = http.MethodGet, "keys checked"
	}
	report := &kvjson.Undo{}
	return report, u.runJob(cmd, job, unit, report)
}

// confirm shows the plan where a person sees it, and asks. It returns the counts if it has printed
// them to the output.
func (u *undoCommand) confirm(
	cmd *cobra.Command, plan *kvjson.Undo,
) (shown map[kvjson.UndoAction]int64, _ error) {
	noteScope(cmd, plan.Scope)
	question := fmt.Sprintf("Change %s?", countOfKeys(writesOf(plan)))
	isSeen := u.output.Value != term.OutputJSON && term.IsTerminal(cmd.OutOrStdout())
	if term.CanAsk(cmd) && !isSeen {
		return nil, term.Confirm(cmd, u.describe(plan)+question)
	}
	if _, err := io.WriteString(cmd.OutOrStdout(), u.describe(plan)); err != nil {
		return nil, err
	}
	return plan.Counts, term.Confirm(cmd, question)
}

// answer prints a report. It lists the keys unless a preview has shown the same counts.
func (u *undoCommand) answer(
	cmd *cobra.Command, r *kvjson.Undo, shown map[kvjson.UndoAction]int64,
) error {
	if shown == nil {
		noteScope(cmd, r.Scope)
	}
	if len(r.Keys) == 0 {
		return term.Nof("%s changed none of the keys; see miruvor history", spanOf(r))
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

func spanOf(r *kvjson.Undo) string {
	switch {
	case r.Last == 0:
		return fmt.Sprintf("revision %d", int64(r.Undoes))
	case r.Last < r.Undoes:
		return fmt.Sprintf("the time after revision %d", int64(r.Last))
	}
	return fmt.Sprintf("revisions %d to %d", int64(r.Undoes), int64(r.Last))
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

// plannedRunesMax is enough for the keys of Kubernetes.
const plannedRunesMax = 120

// describe lists the keys of a report under their actions.
func (u *undoCommand) describe(r *kvjson.Undo) string {
	var text strings.Builder
	fmt.Fprintf(&text, "undo of %s:\n", spanOf(r))
	if r.Reverts != 0 {
		fmt.Fprintf(&text, "  (this includes an undo from revision %d on)\n", int64(r.Reverts))
	}
	for _, action := range kvjson.UndoActions {
		left, heading := r.Counts[action], undoHeadings[action]
		if r.Last != 0 {
			heading = strings.Replace(heading, " it ", " they ", 1)
		}
		if left > 0 {
			fmt.Fprintf(&text, "  "+heading+"\n", countOfKeys(left))
		}
		for _, k := range r.Keys {
			if k.Action != action {
				continue
			}
			line := term.Shortened(u.Show(kvjson.Join(k.Key, k.KeyBase64)), plannedRunesMax)
			if left--; k.WrittenAt != 0 {
				line += fmt.Sprintf("  (revision %d)", int64(k.WrittenAt))
			}
			fmt.Fprintf(&text, "    %s\n", line)
		}
		if left > 0 {
			fmt.Fprintf(&text, "    … and %s more; see --limit\n", notation.Grouped(left))
		}
	}
	return text.String()
}
