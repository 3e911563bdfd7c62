package ctl

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/survey"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
)

const rebuildText = `Replace the damaged data of a stopped node with a copy from the other nodes.

The command first asks the cluster whether the other nodes have all data: every shard
needs a leader and a quorum of up-to-date replicas without this node. If so, DIR is
renamed to DIR.aside, and a new DIR has the others' addresses. Then start the node with
the same settings. It gets its data from them, and is ready when all of it is there.

Delete DIR.aside once the node is ready. If it was renamed by mistake, --undo DIR.aside
takes it back, unless the others have replaced all that it has, or it is found to be an
old copy or to have another history. Moving it back by hand skips these checks, and can
lose data.`

type rebuildCommand struct {
	*Remote
	name string
	undo bool
}

func newRebuild() *cobra.Command {
	r := &rebuildCommand{}
	cmd := &cobra.Command{
		Use:   "rebuild DIR",
		Short: "Replace a stopped node's damaged data with a copy from the other nodes",
		Long:  rebuildText,
		Example: `  miruvor rebuild /var/lib/miruvor --endpoints 10.0.0.1:2379,10.0.0.2:2379
  miruvor start --config /etc/miruvor.yaml`,
		Args: cobra.ExactArgs(1),
		ValidArgsFunction: func(
			*cobra.Command, []string, string,
		) ([]cobra.Completion, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveFilterDirs
		},
		RunE: r.run,
	}
	r.Remote = AddRemote(cmd)
	cmd.GroupID = term.GroupServer
	cmd.Flags().StringVar(&r.name, "name", "",
		"name of the node, if node.json is damaged")
	cmd.Flags().BoolVar(&r.undo, "undo", false,
		"take back DIR.aside, which was renamed by mistake")
	return cmd
}

func (r *rebuildCommand) run(cmd *cobra.Command, args []string) error {
	owner, err := repair.OwnerOf(args[0])
	switch {
	case errors.Is(err, kv.ErrCorrupt) && r.name == "":
		return fmt.Errorf("node.json is damaged, so give the node's --name: %w", err)
	case errors.Is(err, kv.ErrCorrupt):
		owner.Name = r.name
	case err != nil:
		return err
	case r.name != "" && r.name != owner.Name:
		return term.Usagef("--name is %q, but %s belongs to the node %q", r.name, args[0],
			owner.Name)
	}
	if r.undo {
		return r.putBack(cmd, args[0], owner)
	}
	var peers []string
	err = r.await(cmd, owner, func(node *survey.Rebuild) []error {
		peers = node.Peers()
		return node.Refusals()
	})
	if err != nil {
		return err
	}
	to, err := repair.Rebuild(args[0], peers)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is now %s\n"+
		"start %s as before: it gets its data from the other nodes\n", args[0], to, owner.Name)
	return err
}

// putBack restores a directory that was set aside.
func (r *rebuildCommand) putBack(cmd *cobra.Command, aside string, owner repair.Owner) error {
	var copies map[kv.ShardID]repair.Copy
	err := r.await(cmd, owner, func(node *survey.Rebuild) []error {
		var err error
		if copies, err = node.Copies(); err != nil {
			return []error{err}
		}
		return nil
	})
	if err != nil {
		return err
	}
	dir, instead, err := repair.PutBack(aside, copies)
	if err != nil {
		return err
	}
	if instead != "" {
		fmt.Fprintf(cmd.OutOrStdout(), "what was in %s is now in %s\n", dir, instead)
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is %s again\nstart %s as before\n",
		aside, dir, owner.Name)
	return err
}

// askPause is the time between two checks of the cluster.
const askPause = 200 * time.Millisecond

// await checks the cluster until refuse returns nothing: it may still elect new leaders for the
// shards of a stopped node.
func (r *rebuildCommand) await(
	cmd *cobra.Command, owner repair.Owner, refuse func(*survey.Rebuild) []error,
) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), r.timeout)
	defer cancel()
	tick := time.NewTicker(askPause)
	defer tick.Stop()
	for err := error(nil); ; {
		answers := r.askAll(ctx)
		if deadline, _ := ctx.Deadline(); err != nil && !time.Now().Before(deadline) {
			return term.Ended(cmd.Context(), err) // the timeout has cut this round short
		}
		refusals := []error{survey.Usable(answers)}
		if refusals[0] == nil {
			refusals = refuse(survey.NewRebuild(owner, answers))
		}
		for i, why := range refusals {
			refusals[i] = fmt.Errorf("nothing was changed: %w", why)
		}
		err = errors.Join(refusals...)
		if err == nil || ctx.Err() != nil {
			return term.Ended(cmd.Context(), err)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return term.Ended(cmd.Context(), err)
		}
	}
}
