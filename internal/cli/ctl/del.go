package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/bulk"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
)

type delCommand struct {
	*Remote
	*keyRange
	condition
	output      *term.Choice
	atomic, yes bool
	dryRun      bool
}

func newDel() *cobra.Command {
	d := &delCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "del KEY | --prefix P | --start A --end B",
		Short: "Delete a key, or a range of keys at once",
		Long: `Delete a key, or a range of keys. A range is deleted atomically, at one revision. One
that is too large for that is deleted in several parts, and the answer says in how many.
Other clients can then see some keys deleted and others not yet, and keys that are put
meanwhile may stay. With --atomic such a range is refused instead.

On a terminal, it asks before it deletes all keys. miruvor undo takes a deletion back.`,
		Example: `  miruvor del greeting
  miruvor del greeting --if-revision 7
  miruvor del --prefix user/alice/`,
		Args:                  cobra.MaximumNArgs(1),
		DisableFlagsInUseLine: true,
		RunE:                  d.run,
	}
	d.Remote, d.keyRange = AddRemote(cmd), addKeyRange(cmd)
	cmd.ValidArgsFunction = d.completeKeys
	addRevisionCondition(cmd, &d.condition)
	cmd.Flags().BoolVar(&d.atomic, "atomic", false,
		"delete all keys of a range at one revision, or none")
	cmd.Flags().BoolVarP(&d.yes, "yes", "y", false, "do not ask before deleting all keys")
	cmd.Flags().BoolVar(&d.dryRun, "dry-run", false, "only show what it would do")
	term.AddChoice(cmd, d.output, "output", "o", "output format")
	return cmd
}

func (d *delCommand) run(cmd *cobra.Command, args []string) error {
	if err := d.condition.check(); err != nil {
		return err
	}
	req, shown, err := d.request(args)
	if err != nil {
		return err
	}
	if d.dryRun {
		return d.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
			return d.preview(ctx, cmd, client, req, shown)
		})
	}
	if len(args) == 0 {
		return d.runRange(cmd, req)
	}
	return d.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		resp, err := client.Txn(ctx, req)
		switch {
		case err != nil:
			return err
		case !resp.Succeeded:
			return d.refused(shown, &resp)
		case resp.Results[0].Delete.Deleted == 0:
			return term.Nof("there is no key %s", shown)
		}
		return d.answer(cmd, &bulk.DeletedParts{Revision: resp.Revision, Deleted: 1, Parts: 1})
	})
}

// runRange deletes a range at one revision if possible, otherwise in parts.
func (d *delCommand) runRange(cmd *cobra.Command, req kv.TxnRequest) error {
	client, err := d.open()
	if err != nil {
		return err
	}
	defer client.Close()
	keys := req.Success[0].Delete.Range
	if err := d.confirm(cmd, client, keys); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), d.timeout)
	defer cancel()
	resp, err := client.Txn(ctx, req)
	if err == nil {
		return d.answer(cmd, &bulk.DeletedParts{
			Revision: resp.Revision, Deleted: resp.Results[0].Delete.Deleted, Parts: 1,
		})
	}
	if d.atomic || cmd.Context().Err() != nil ||
		!errors.Is(err, kv.ErrTooLarge) && !kv.IsTemporary(err) {
		return term.Ended(cmd.Context(), err)
	}
	parts, err := d.inParts(cmd.Context(), client, keys, cmd.ErrOrStderr(), err)
	if err != nil {
		return err
	}
	return d.answer(cmd, parts)
}

// confirm asks on a terminal if a range has all keys of the cluster, as --prefix / may.
func (d *delCommand) confirm(cmd *cobra.Command, store kv.Store, keys kv.Range) error {
	if d.yes || !term.CanAsk(cmd) {
		return nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), d.timeout)
	defer cancel()
	all, err := store.Range(ctx, kv.RangeRequest{CountOnly: true})
	part, err2 := store.Range(ctx,
		kv.RangeRequest{Range: keys, CountOnly: true, Revision: all.Revision})
	switch {
	case err == nil && err2 == nil && all.Count > 1 && part.Count == all.Count:
		return term.Confirm(cmd, "Delete all "+countOfKeys(all.Count)+" of the cluster?")
	case keys.ContainsRange(kv.Range{Start: []byte{0}}): // the user may not be allowed to count
		return term.Confirm(cmd, "Delete all keys of the cluster?")
	}
	return nil
}

// previewedKeys is how many keys a dry run names.
const previewedKeys = 10

// preview runs a deletion's compares, and lists its keys in place of deleting them.
func (d *delCommand) preview(
	ctx context.Context, cmd *cobra.Command, store kv.Store, req kv.TxnRequest, shown string,
) error {
	req.Success = []kv.Op{{Range: &kv.RangeRequest{
		Range: req.Success[0].Delete.Range, KeysOnly: true, Limit: previewedKeys, WantCount: true,
	}}}
	resp, err := store.Txn(ctx, req)
	if err != nil {
		return err
	}
	if !resp.Succeeded {
		return d.refused(shown, &resp)
	}
	found, out := resp.Results[0].Range, cmd.OutOrStdout()
	switch {
	case found.Count == 0 && shown != "":
		return term.Nof("there is no key %s", shown)
	case d.output.Value == term.OutputJSON:
		return term.PrintJSON(out,
			map[string]any{"revision": resp.Revision, "deleted": found.Count, "dry_run": true})
	}
	lines := []string{"it would delete " + countOfKeys(found.Count)}
	for _, pair := range found.KVs {
		lines = append(lines, "  "+d.Show(pair.Key))
	}
	if found.More {
		lines = append(lines, "  …")
	}
	return printColumns(out, append(lines, "nothing was changed"))
}

// request returns the request. shown is the key as text, if there is a single one.
func (d *delCommand) request(args []string) (req kv.TxnRequest, shown string, err error) {
	switch {
	case len(args) == 1 && d.given():
		return req, "", term.Usagef("KEY goes not with --prefix, --start or --end")
	case len(args) == 0 && !d.given():
		return req, "", term.Usagef("no keys are named: give KEY, or --prefix, --start or --end; " +
			"--prefix= is every key")
	case len(args) == 0 && d.revision != 0:
		return req, "", term.Usagef("--if-revision goes with KEY only")
	case len(args) == 0:
		keys, err := d.keys()
		return kv.TxnRequest{Success: []kv.Op{{Delete: &kv.DeleteRequest{Range: keys}}}}, "", err
	}
	key, err := d.One(args[0])
	if err != nil {
		return req, "", err
	}
	del := &kv.DeleteRequest{Range: kv.PointRange(key)}
	return d.guard(key, kv.Op{Delete: del}), d.Show(key), nil
}

func (d *delCommand) answer(cmd *cobra.Command, done *bulk.DeletedParts) error {
	if d.output.Value == term.OutputJSON {
		answer := struct {
			Revision kv.Revision `json:"revision"`
			Deleted  int64       `json:"deleted"`
			Parts    int         `json:"parts,omitempty"`
			AtLeast  bool        `json:"at_least,omitempty"`
		}{done.Revision, done.Deleted, done.Parts, done.Unsure}
		if done.Parts == 1 {
			answer.Parts = 0 // only a delete in parts has the field
		}
		return term.PrintJSON(cmd.OutOrStdout(), answer)
	}
	text := fmt.Sprintf("deleted %d", done.Deleted)
	if done.Parts != 1 {
		text = done.String()
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "revision %d, %s\n", int64(done.Revision), text)
	return err
}

// inParts deletes a range in parts if it is too large for a single transaction, and
// tells the user first.
func (d *delCommand) inParts(
	ctx context.Context, store kv.Store, keys kv.Range, notes io.Writer, cause error,
) (*bulk.DeletedParts, error) {
	fmt.Fprintf(notes, "miruvor: the keys were not deleted at one revision: %s\n"+
		"miruvor: they are deleted in parts now, each at a revision of its own\n",
		term.OneLine(cause))
	progress := term.NewMeter(notes, "keys", -1)
	parts := bulk.NewDeletion(store, d.timeout, keys, progress.Set)
	parts.Unsure = errors.Is(cause, kv.ErrUncertain)
	err := parts.Run(ctx)
	progress.End()
	if parts.Unsure {
		fmt.Fprintln(notes, "miruvor: warning: a deletion that got no answer may still take "+
			"effect, also on keys that are put later; see that all nodes answer before you put any")
	}
	if err == nil {
		return &parts.DeletedParts, nil
	}
	fmt.Fprintf(notes, "miruvor: %v; the same command deletes the rest\n", &parts.DeletedParts)
	return nil, term.Ended(ctx, err)
}
