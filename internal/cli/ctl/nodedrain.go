package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

// newNodeDrain returns the command that takes all shards from a node.
func newNodeDrain() *cobra.Command {
	var wait, undo bool
	c := &userCommand{}
	cmd := c.addTo(&cobra.Command{
		Use:   "drain NAME",
		Short: "Move all replicas off a node, which stays a member",
		Long: `Move all replicas of a node to other nodes. NAME may be its id, too. The node
stays a member and forwards requests, but gets no shards until --undo. If there are
too few other nodes, shards have fewer replicas meanwhile. The command returns when the
machine may be switched off. If it is interrupted, the drain goes on.

To restart a node, there is no need to drain it. To remove it, use remove.`,
		Example: `  miruvor node drain n4
  miruvor node drain n4 --undo --wait`,
		RunE: func(cmd *cobra.Command, args []string) error {
			var unchanged bool
			drain := func(
				ctx context.Context, client *httpclient.Client,
			) (n kv.NodeStatus, err error) {
				n, unchanged, err = drainNode(ctx, client, args[0], !undo, cmd.ErrOrStderr())
				switch {
				case err != nil || undo && !wait:
					return n, err
				case undo:
					return n, c.awaitRefilled(cmd, &n)
				}
				return n, c.awaitDrained(cmd, &n)
			}
			return show(c, cmd, drain, func(n kv.NodeStatus) []string {
				switch {
				case undo && wait:
					return []string{
						n.Label() + " may have shards again, and none waits for a copy",
					}
				case undo && unchanged:
					return []string{n.Label() + " may have shards"}
				case undo:
					return []string{
						n.Label() + " may have shards again",
						"It gets them one at a time; miruvor status shows which lack a copy.",
					}
				}
				return []string{n.Label() + " has no shards any more"}
			})
		},
	}, 1)
	cmd.Flags().BoolVar(&wait, "wait", false,
		waitUsage+";\nwith --undo, wait until missing replicas are added")
	cmd.Flags().BoolVar(&undo, "undo", false, "let the node have shards again")
	return cmd
}

// drainNode drains a node, or ends that. It writes remarks and warnings to notes.
func drainNode(
	ctx context.Context, client *httpclient.Client, name string, drained bool, notes io.Writer,
) (n kv.NodeStatus, unchanged bool, err error) {
	if n, err = client.Node(ctx, name); err != nil {
		return n, false, err
	}
	n.Drained = drained
	if unchanged, err = client.DrainNode(ctx, n.ID, drained); begun(err) != nil {
		return n, false, err
	}
	switch {
	case unchanged && drained:
		fmt.Fprintf(notes, "miruvor: %s was drained already\n", n.Label())
	case unchanged:
		fmt.Fprintf(notes, "miruvor: %s was not drained, so there is nothing to undo\n", n.Label())
	}
	if !drained {
		return n, unchanged, nil
	}
	// The list is read only now, so that it has what others have drained at the same time.
	if nodes, err := client.Nodes(ctx); err == nil { // the node is drained in any case
		warnOfFewNodes(notes, nodes, &n)
	}
	return n, unchanged, nil
}

// drainWatch notices if somebody takes back a drain, or its undoing.
type drainWatch struct {
	// node is the node as the command has left it.
	node  *kv.NodeStatus
	doubt doubt
}

// calledOff returns why the node will not get into the state that the command waits for, nil if
// it may.
func (w *drainWatch) calledOff(view *overview.View, now time.Time) error {
	seen := view.Node(w.node.ID)
	switch {
	case !w.doubt.lasts(seen != nil && !seen.Leaving && seen.Drained != w.node.Drained, now):
		return nil
	case w.node.Drained:
		return fmt.Errorf("the drain of %s is %w: somebody has undone it", seen.Name, errCalledOff)
	}
	return fmt.Errorf("the undoing is %w: somebody has drained %s again", errCalledOff, seen.Name)
}

// awaitDrained waits until a drained node may be switched off.
func (c *userCommand) awaitDrained(cmd *cobra.Command, n *kv.NodeStatus) error {
	watch, state := drainWatch{node: n}, n.Label()+" is being drained"
	return c.await(cmd, c.endpoints, state,
		func(ctx context.Context, client *httpclient.Client) (bool, string, error) {
			view, err := lookAt(ctx, client)
			if err != nil {
				return false, "", err
			}
			left := view.CopiesOn(n.ID)
			if left == "" && !view.HasPlaces() {
				return false, view.WithAbsent(verdict.NoPlaces, 0, view.Shards...), nil
			}
			switch seen := view.Node(n.ID); {
			case left != "", seen != nil && !seen.Drained && !seen.Leaving:
				return false, left, watch.calledOff(&view, time.Now())
			case seen == nil, seen.Leaving:
				return seen == nil && view.IsCurrent(), "it is leaving the cluster", nil
			}
			// A view lacks the shard map, so the cluster has the last word.
			if _, err = client.DrainNode(ctx, n.ID, true); errors.Is(err, kv.ErrUnfinished) {
				return false, strings.TrimPrefix(err.Error(), state+": "), nil
			}
			return err == nil, "", err
		})
}

// awaitRefilled waits until the shards have the replicas that they lacked while a node was
// drained. It does not wait for those that move there only for balance.
func (c *userCommand) awaitRefilled(cmd *cobra.Command, n *kv.NodeStatus) error {
	watch := drainWatch{node: n}
	return c.await(cmd, c.endpoints, n.Label()+" gets shards again",
		func(ctx context.Context, client *httpclient.Client) (bool, string, error) {
			view, err := lookAt(ctx, client)
			if err != nil {
				return false, "", err
			}
			if err := watch.calledOff(&view, time.Now()); err != nil {
				return false, "", err
			}
			node, left := view.Node(n.ID), view.CopiesToCome()
			switch {
			case node != nil && node.Drained:
				return false, "some nodes still take it for drained", nil
			case !view.HasPlaces():
				return false, view.WithAbsent(verdict.NoPlaces, 0, view.Shards...), nil
			case left == "":
				return true, "", nil
			case node != nil && node.State == verdict.StateUnreachable:
				left = "it does not answer, and " + left
			}
			return false, view.WithAbsent(left, n.ID, view.Shards...), nil
		})
}
