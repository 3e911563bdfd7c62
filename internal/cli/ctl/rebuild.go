package ctl

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
	"github.com/miruvor/miruvor/internal/node/repair"
)

const rebuildText = `Replace the damaged data of a stopped node with a copy from the other nodes.

The command first asks the cluster whether the other nodes have all data: every shard
needs a leader and a majority of full copies without this node. If so, the directory is
renamed to DIR.aside; nothing else is changed. Then start the node with the same
settings. It gets its data from the others, and is ready when all of it is there.

Delete DIR.aside once the node is ready, and never move it back by hand: that can lose
data. If it was renamed by mistake, --undo DIR.aside takes it back, unless the others
have replaced all that it has. It must be the directory itself, not a copy.`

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
	peer := ""
	err = r.await(cmd, func(t *topology, seen floors) error {
		peer = t.readyPeer()
		return errors.Join(t.doesWithout(owner, seen)...)
	})
	if err != nil {
		return err
	}
	to, err := repair.SetAside(args[0])
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is now %s\n"+
		"start %s as before: it gets its data from the other nodes\n", args[0], to, owner.Name)
	fmt.Fprintf(cmd.ErrOrStderr(), "miruvor: if nodes have ever joined, left or were renamed, "+
		"%s needs --join %s\n", owner.Name, peer)
	return err
}

// readyPeer returns the peer address of a node that serves, or else a placeholder.
func (t *topology) readyPeer() string {
	for _, n := range t.Nodes {
		if n.State == overview.StateReady {
			return n.Peer
		}
	}
	return "ADDRESS"
}

// putBack restores a directory that was set aside.
func (r *rebuildCommand) putBack(cmd *cobra.Command, aside string, owner repair.Owner) error {
	var copies map[kv.ShardID]repair.Copy
	err := r.await(cmd, func(t *topology, seen floors) error {
		at, err := t.stopped(owner)
		if err == nil {
			copies = t.copiesOn(t.Nodes[at].ID, seen)
		}
		return err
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

// stopped returns a node that does not run.
func (t *topology) stopped(owner repair.Owner) (at int, err error) {
	at = slices.IndexFunc(t.Nodes, func(n overview.Node) bool { return n.Name == owner.Name })
	switch {
	case owner.Cluster != 0 && owner.Cluster != t.Cluster:
		err = fmt.Errorf("nothing was changed: the directory belongs to cluster %v, the endpoints "+
			"to cluster %v", owner.Cluster, t.Cluster)
	case at < 0:
		err = fmt.Errorf("nothing was changed: the cluster has no node %q", owner.Name)
	case t.Nodes[at].State != overview.StateUnreachable:
		err = fmt.Errorf("nothing was changed: %s is running, at %s: stop it first", owner.Name,
			t.Nodes[at].Client)
	}
	return at, err
}

// copiesOn returns the copies that a node should have, as the leaders know them.
func (t *topology) copiesOn(id kv.NodeID, seen floors) map[kv.ShardID]repair.Copy {
	copies := map[kv.ShardID]repair.Copy{}
	for i := range t.Shards {
		s := &t.Shards[i]
		leader := t.told(s.ID, s.Leader)
		if leader == nil || leader.Replicas == nil || s.Leader == id {
			continue
		}
		c := repair.Copy{Needed: t.lacks(s, id, seen[s.ID])}
		for _, r := range leader.Replicas {
			if r.Node == id {
				c.Replica = r.ID
			}
		}
		copies[s.ID] = c
	}
	return copies
}

// askPause is the time between two checks of the cluster.
const askPause = 200 * time.Millisecond

// await checks the cluster until it is healthy: it may still elect new leaders for the
// shards of a stopped node.
func (r *rebuildCommand) await(
	cmd *cobra.Command, judge func(t *topology, seen floors) error,
) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), r.timeout)
	defer cancel()
	tick := time.NewTicker(askPause)
	defer tick.Stop()
	seen := floors{}
	for {
		views := (&statusCommand{Remote: r.Remote}).askAll(ctx)
		err := usable(views)
		if err != nil {
			err = fmt.Errorf("nothing was changed: %w", err)
		} else {
			t := merge(views)
			seen.learn(&t)
			err = judge(&t, seen)
		}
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

// doesWithout returns the reasons why the cluster needs the data of a node, if any.
func (t *topology) doesWithout(owner repair.Owner, seen floors) []error {
	isThis := owner.Cluster == 0 || owner.Cluster == t.Cluster
	if isThis && len(t.Nodes) == 1 && t.Nodes[0].Name == owner.Name {
		return []error{fmt.Errorf("nothing was changed: %s is the only node: no other has a "+
			"copy of its data", owner.Name)}
	}
	at, err := t.stopped(owner)
	if err != nil {
		return []error{err}
	}
	var problems []error
	bad := func(format string, args ...any) {
		problems = append(problems, fmt.Errorf("nothing was changed: "+format, args...))
	}
	if !t.IsWhole() {
		bad("not all shards are known to the nodes that answer: start more nodes")
	}
	for i := range t.Shards {
		s := &t.Shards[i]
		if why := t.lacks(s, t.Nodes[at].ID, seen[s.ID]); why != "" {
			bad("shard %d %s", uint32(s.ID), why)
		}
	}
	return problems
}

// lacks returns why a shard needs a node, "" if it does not. Only full copies count: a
// node may answer and have no data yet. A full copy votes, answers the leader, and has
// all entries committed when the command began (floor), since perhaps only the node to
// remove and one other have acknowledged them.
func (t *topology) lacks(s *overview.Shard, without kv.NodeID, floor uint64) string {
	leader := t.told(s.ID, s.Leader)
	if leader == nil || leader.Replicas == nil || s.Leader == without {
		return "has no leader among the others"
	}
	if !slices.ContainsFunc(leader.Replicas, func(r kv.ReplicaStatus) bool {
		return r.Node == without
	}) {
		return "" // it has no copy
	}
	voters := 0
	var full, poor []string
	for _, r := range leader.Replicas {
		if !r.Learner {
			voters++
		}
		switch {
		case r.Node == without:
		case t.isFull(s.ID, &r, floor):
			full = append(full, t.NameOf(r.Node))
		default:
			poor = append(poor, t.NameOf(r.Node))
		}
	}
	needed := voters/2 + 1
	if len(full) >= needed {
		return ""
	}
	text := fmt.Sprintf("needs %d full copies, and without this one there is %d (%s)",
		needed, len(full), strings.Join(full, ", "))
	if len(poor) > 0 {
		text += "; that of " + strings.Join(poor, ", ") + " is not there, or not complete yet"
	}
	return text
}

// isFull reports whether a replica in its leader's list is a full copy, and its node
// confirms it.
func (t *topology) isFull(shard kv.ShardID, r *kv.ReplicaStatus, floor uint64) bool {
	node, own := t.Node(r.Node), t.told(shard, r.Node)
	return node != nil && node.State == overview.StateReady && own != nil && !own.Joining &&
		(own.Replica == 0 || own.Replica == r.ID) && !r.Learner && !r.Silent &&
		max(r.Match, own.Applied) >= floor
}

// told returns a node's own status of a shard, nil if the node does not answer or has
// no copy.
func (t *topology) told(shard kv.ShardID, node kv.NodeID) *kv.ShardStatus {
	for i := range t.views {
		v := &t.views[i]
		if v.Err != nil || v.Status.Node != node {
			continue
		}
		for j := range v.Status.Shards {
			if v.Status.Shards[j].ID == shard {
				return &v.Status.Shards[j]
			}
		}
	}
	return nil
}

// floors are the commit indexes of the shards when they were first seen.
type floors map[kv.ShardID]uint64

// learn adds shards that were not seen before.
func (f floors) learn(t *topology) {
	for i := range t.Shards {
		s := &t.Shards[i]
		if _, known := f[s.ID]; !known && s.Leader != 0 {
			f[s.ID] = s.Commit
		}
	}
}
