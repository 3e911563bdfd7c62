package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
)

// nodeRemoval is the command that removes a node.
type nodeRemoval struct {
	*userCommand
	wait, ifExists bool
	// begun has the nodes that are down and leave already, by the names that the user gave.
	begun map[string]kv.NodeStatus
}

// waitUsage describes --wait of a command that waits in any case.
const waitUsage = "wait as long as it takes, even with --timeout"

func newNodeRemove() *cobra.Command {
	r := &nodeRemoval{userCommand: &userCommand{}}
	cmd := r.addTo(&cobra.Command{
		Use:   "remove NAME...",
		Short: "Remove a node for good",
		Long: `Remove a node for good. NAME may be its id, too. Other nodes take over its shards,
and then it stops by itself. The command returns when the machine may be switched off,
and prints its progress. If it is interrupted, the removal goes on. A node
that is lost can be removed, too. Nodes that run are removed one after the other.

The node can't come back with its data directory. To have it join again, remove the
directory and start the node with --join.`,
		Example: "  miruvor node remove n4",
		RunE:    r.run,
	}, 1)
	cmd.Args = cobra.MinimumNArgs(1)
	cmd.Flags().BoolVar(&r.wait, "wait", false, waitUsage)
	cmd.Flags().BoolVar(&r.ifExists, "if-exists", false,
		"it is no error if the cluster has no such node")
	return cmd
}

// newNodeReplace returns the command that removes a node whose place another takes.
func newNodeReplace() *cobra.Command {
	r := &nodeRemoval{userCommand: &userCommand{}}
	cmd := r.addTo(&cobra.Command{
		Use:   "replace OLD NEW",
		Short: "Replace a node by one that has joined",
		Long: `Remove the node OLD for good, after a check that NEW has joined and runs. NEW takes
over shards of OLD. Start it with --join before. If a machine was lost and NEW has the
same name, it takes the place of OLD by itself. With --wait, NEW has --timeout to join.`,
		Example: "  miruvor node replace n3 n4 --wait",
		RunE: func(cmd *cobra.Command, args []string) error {
			if r.wait {
				r.awaitSuccessor(cmd, args[1])
			}
			err := r.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
				return r.checkSuccessor(ctx, client, args[0], args[1])
			})
			if err != nil {
				return err
			}
			return r.run(cmd, args[:1])
		},
	}, 2)
	cmd.Flags().BoolVar(&r.wait, "wait", false,
		waitUsage+",\nand for NEW to join")
	cmd.Flags().BoolVar(&r.ifExists, "if-exists", false,
		"it is no error if the cluster has no node OLD")
	return cmd
}

// awaitSuccessor gives a node that was just started the time of a request to join. checkSuccessor
// then tells what is wrong.
func (r *nodeRemoval) awaitSuccessor(cmd *cobra.Command, name string) {
	_ = r.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		for {
			n, err := client.Node(ctx, name)
			if n.Connected || err != nil && !errors.Is(err, kv.ErrNodeNotFound) {
				return nil
			}
			select {
			case <-time.After(awaitPause):
			case <-ctx.Done():
				return nil
			}
		}
	})
}

// checkSuccessor refuses to replace a node by one that can't take over shards.
func (r *nodeRemoval) checkSuccessor(
	ctx context.Context, client *httpclient.Client, before, after string,
) error {
	old, err := client.Node(ctx, before)
	if err != nil && !r.mayMiss(err) {
		return err
	}
	n, err := client.Node(ctx, after)
	switch {
	case err != nil:
		return err
	case n.ID == old.ID:
		return term.Usagef("OLD and NEW are the same node, %s", n.Label())
	case !n.Connected:
		return kv.Invalid("node %s does not run; start it with --join", cmp.Or(n.Name, after))
	case n.Leaving || n.Drained || n.Learner:
		return kv.Invalid("node %s gets no shards: it is %s", n.Name, linkState(&n))
	}
	return nil
}

func (r *nodeRemoval) run(cmd *cobra.Command, args []string) error {
	if err := r.checkNames(cmd, args); err != nil {
		return err
	}
	if err := r.beginWithDown(cmd, args); err != nil {
		return err
	}
	for _, name := range args {
		switch err := r.remove(cmd, name); {
		case r.mayMiss(err):
			fmt.Fprintf(cmd.ErrOrStderr(), "miruvor: there is no node %s, so it was not removed\n",
				term.Quoted(name))
		case err != nil:
			return err
		}
	}
	return nil
}

// mayMiss reports whether err says that there is no such node, and that is allowed.
func (r *nodeRemoval) mayMiss(err error) bool {
	return r.ifExists && errors.Is(err, kv.ErrNodeNotFound)
}

// checkNames finds misspelled names, and that no node would be left, before the first node is
// removed.
func (r *nodeRemoval) checkNames(cmd *cobra.Command, names []string) error {
	if len(names) == 1 {
		return nil
	}
	return r.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		left, err := client.Nodes(ctx)
		if err != nil {
			return err
		}
		for _, name := range names {
			named, err := client.Node(ctx, name)
			if err != nil && !r.mayMiss(err) {
				return err
			}
			left = slices.DeleteFunc(left, func(n kv.NodeStatus) bool {
				return n.ID == named.ID || n.Leaving || n.Drained || n.Learner
			})
		}
		if len(left) == 0 {
			return kv.Invalid("no node would be left to hold the data, so none is removed")
		}
		return nil
	})
}

// beginWithDown makes the nodes that are down leave at once, before a wait. The replicas of one may
// be meant for another, or a merge may wait for it.
func (r *nodeRemoval) beginWithDown(cmd *cobra.Command, names []string) error {
	if len(names) == 1 {
		return nil
	}
	r.begun = map[string]kv.NodeStatus{}
	for _, name := range names {
		err := r.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
			n, err := client.Node(ctx, name)
			if err == nil && !n.Connected {
				n.Leaving = true
				r.begun[name], err = n, begun(client.RemoveNode(ctx, n.ID))
			}
			return err
		})
		if err != nil && !r.mayMiss(err) {
			return err
		}
	}
	return nil
}

func (r *nodeRemoval) remove(cmd *cobra.Command, name string) error {
	remove := func(ctx context.Context, client *httpclient.Client) (kv.NodeStatus, error) {
		n, others, err := removeNode(ctx, client, name, cmd.ErrOrStderr())
		if gone, ok := r.begun[name]; ok && errors.Is(err, kv.ErrNodeNotFound) {
			return gone, nil
		}
		if err != nil {
			return n, err
		}
		// n may be the only endpoint, so the next removal needs the others, too.
		r.endpoints = r.witnesses(&n, others)
		return n, r.await(cmd, n)
	}
	return show(r.userCommand, cmd, remove, func(n kv.NodeStatus) []string {
		return []string{n.Label() + " has left the cluster"}
	})
}

// removeNode begins to remove a node. It also returns the client addresses of the others, and
// writes warnings to notes.
func removeNode(
	ctx context.Context, client *httpclient.Client, name string, notes io.Writer,
) (n kv.NodeStatus, others []string, err error) {
	if n, err = client.Node(ctx, name); err != nil {
		return n, nil, err
	}
	nodes, err := client.Nodes(ctx)
	if err != nil {
		return n, nil, err
	}
	for _, other := range nodes {
		if other.Client != "" && other.ID != n.ID {
			others = append(others, other.Client)
		}
	}
	n.Leaving = true
	if err = begun(client.RemoveNode(ctx, n.ID)); err == nil {
		warnOfFewNodes(notes, nodes, &n)
	}
	return n, others, err
}

// warnOfFewNodes warns if, without one of the nodes, too few hold the data for one to fail.
func warnOfFewNodes(notes io.Writer, nodes []kv.NodeStatus, without *kv.NodeStatus) {
	var left []string
	for i := range nodes {
		n := &nodes[i]
		if n.ID != without.ID && !n.Leaving && !n.Drained && !n.Learner &&
			!verdict.IsNotStarted(n) {
			left = append(left, n.Label())
		}
	}
	var risk string
	switch len(left) {
	case 1:
		risk = left[0] + " alone holds the data, and must not fail"
	case 2:
		risk = fmt.Sprintf("only %s and %s hold the data, and neither may fail", left[0], left[1])
	default:
		return
	}
	fmt.Fprintf(notes, "miruvor: warning: without %s, %s. It takes three nodes to survive a "+
		"failure.\n", without.Label(), risk)
}

// witnesses returns the endpoints to ask whether n has left, the best informed first: n
// itself is the last to learn the others' changes.
func (r *nodeRemoval) witnesses(n *kv.NodeStatus, others []string) []string {
	isLeaving := func(endpoint string) bool {
		return strings.TrimPrefix(endpoint, "http://") == strings.TrimPrefix(n.Client, "http://")
	}
	given := slices.DeleteFunc(slices.Clone(r.endpoints), isLeaving)
	return joinEndpoints(given, others, r.endpoints)
}

// joinEndpoints returns the endpoints of all lists in order, each once.
func joinEndpoints(lists ...[]string) []string {
	var list []string
	for _, endpoint := range slices.Concat(lists...) {
		if !slices.Contains(list, endpoint) {
			list = append(list, endpoint)
		}
	}
	return list
}

// await waits until a node has left, and shows the progress.
func (r *nodeRemoval) await(cmd *cobra.Command, n kv.NodeStatus) error {
	return r.userCommand.await(cmd, r.endpoints, n.Label()+" is leaving",
		func(ctx context.Context, client *httpclient.Client) (bool, string, error) {
			return r.look(ctx, client, n.ID)
		})
}

// look asks whether a node has left, or why it has not.
func (r *nodeRemoval) look(
	ctx context.Context, client *httpclient.Client, id kv.NodeID,
) (left bool, reason string, err error) {
	view, err := lookAt(ctx, client)
	if err != nil {
		return false, "", err
	}
	if n := view.Node(id); n != nil {
		return false, n.Reason, nil
	}
	if !view.IsCurrent() { // the node that was asked may never have heard of it
		return false, "the leader of the system shard does not answer", nil
	}
	return true, "", nil
}
