package ctl

import (
	"bufio"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/offline"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
)

func newBackupChanges() *cobra.Command {
	// The changes are chosen and printed as those of a watch.
	w := &watchCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:   "changes PLACE",
		Short: "Print the changes that are kept between the backups",
		Long: `Print the changes that nodes with --backup-history have kept in a bucket or a folder,
the oldest first. That needs no cluster. It finds the revision of a mistake; miruvor backup
--from then writes the keys as they were before it. It leaves out the tenants.`,
		Example: `  miruvor backup changes s3://bucket/prefix --prefix app/
  miruvor backup changes /mnt/backups --revision 81000 -o json`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return term.Ended(cmd.Context(), printKeptChanges(cmd, w, args[0]))
		},
	}
	w.keyRange = addKeyRange(cmd)
	w.at = term.AddAt(cmd, "start with the changes after this time")
	cmd.Flags().Int64Var(&w.revision, "revision", 0, "first revision, 0 for the oldest")
	offline.AddDecryption(cmd)
	term.AddChoice(cmd, w.output, "output", "o", "output format")
	return cmd
}

func printKeptChanges(cmd *cobra.Command, w *watchCommand, place string) error {
	past, err := offline.FindPast(cmd, place)
	if err != nil {
		return err
	}
	if err := w.at.ResolveIn(cmd, &w.revision, &past); err != nil {
		return err
	}
	req, err := w.request(nil)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(cmd.OutOrStdout())
	err = past.Changes(cmd.Context(), req.From, func(e *kv.Event) error {
		if !req.Contains(e.KV.Key) {
			return cmd.Context().Err()
		}
		err := w.print(out, &kv.WatchResponse{Events: []kv.Event{*e}})
		return errors.Join(err, cmd.Context().Err())
	}, func(after, until kv.Revision) {
		fmt.Fprintf(cmd.ErrOrStderr(), "miruvor: the changes of revisions %d to %d were not kept\n",
			int64(after+1), int64(until))
	})
	if flushed := out.Flush(); err == nil {
		return flushed
	}
	return err
}
