package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

func newResetRoot() *cobra.Command {
	return &cobra.Command{
		Use:   "reset-root DIR",
		Short: "Give root a new password, without the old one",
		Long: `Give the user root a new password, which is asked for, or read from standard input.
DIR is the data directory of a running node, and the right to write there takes the
place of the old password. Other users, tenants and keys stay as they are.`,
		GroupID: term.GroupServer,
		Example: "  miruvor reset-root /var/lib/miruvor",
		Args:    cobra.ExactArgs(1),
		RunE:    resetRoot,
	}
}

func resetRoot(cmd *cobra.Command, args []string) error {
	if there, err := datadir.HasNode(args[0]); err != nil || !there {
		return cmp.Or(err, term.Usagef("%s is not the data directory of a node", args[0]))
	}
	password, err := term.ReadPassword(cmd, auth.Root, true)
	if err != nil {
		return err
	}
	hash, err := auth.HashOffline(password)
	if err != nil {
		return err
	}
	request := datadir.RootResetIn(args[0])
	if err := request.Begin(hash); err != nil {
		return err
	}
	if err := awaitReset(cmd.Context(), request); err != nil {
		return errors.Join(term.Ended(cmd.Context(), err), request.End())
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), "root has the new password")
	return err
}

func awaitReset(ctx context.Context, request datadir.RootReset) error {
	ctx, cancel := context.WithTimeout(ctx, datadir.RootResetTimeout)
	defer cancel()
	for !request.HasEnded() {
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return errors.New("no node has confirmed the password: one must run on this " +
				"directory, and have a quorum. See its log")
		}
	}
	return nil
}
