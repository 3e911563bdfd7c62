package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/node/overview"
	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/server/config"
)

func newNode() *cobra.Command {
	return term.WithSubcommands(&cobra.Command{
		Use:   "node",
		Short: "List the nodes of a cluster, add nodes, and remove them",
		Long: `A node with a new data directory joins a running cluster if it is started with
--join. A node that is removed hands its shards over to the others, and then stops.`,
		Example: `  miruvor start --name n4 --data /var/lib/miruvor --client 10.0.0.4:2379 \
    --peer 10.0.0.4:2380 --join 10.0.0.1:2380
  miruvor node list
  miruvor node remove n4`,
	}, newNodeList(), newNodeShow(), newNodeAdd(), newNodePromote(), newNodeDrain(),
		newNodeReplace(), newNodeRemove(), newNodeMove(), newNodePrepare())
}

func newNodeList() *cobra.Command {
	return newNodeTable("list", "List the nodes of the cluster", 0)
}

func newNodeShow() *cobra.Command {
	return newNodeTable("show NAME", "List one node, by its name or id", 1)
}

// newNodeTable returns a command that lists all nodes, or the one that its argument names.
func newNodeTable(use, short string, args int) *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   use,
		Short: short,
		RunE: func(cmd *cobra.Command, args []string) error {
			var view overview.View // only if a node is lost: it asks all nodes
			list := func(ctx context.Context, client *httpclient.Client) (kvjson.Nodes, error) {
				nodes, err := client.Nodes(ctx)
				if err == nil && len(args) == 1 {
					nodes, err = onlyNode(nodes, args[0])
				}
				if slices.ContainsFunc(nodes, func(n kv.NodeStatus) bool { return n.Lost }) {
					view, _ = client.Cluster(ctx) // the list is of use without it
				}
				return kvjson.Nodes{Nodes: nodes}, err
			}
			return show(c, cmd, list, func(j kvjson.Nodes) []string {
				adviseOnNodes(cmd.ErrOrStderr(), j.Nodes)
				return nodeLines(j.Nodes, &view)
			})
		},
	}, args)
}

func onlyNode(nodes []kv.NodeStatus, name string) ([]kv.NodeStatus, error) {
	nodes = slices.DeleteFunc(nodes, func(n kv.NodeStatus) bool {
		return n.Name != name && fmt.Sprint(uint64(n.ID)) != name
	})
	if len(nodes) == 0 {
		return nil, fmt.Errorf("there is no node %q; miruvor node list shows all", name)
	}
	return nodes, nil
}

// adviseOnNodes says what to do with each node that waits for a start or a restart.
func adviseOnNodes(notes io.Writer, nodes []kv.NodeStatus) {
	for i := range nodes {
		switch n := &nodes[i]; {
		case n.Leaving:
		case n.RunsAt != "":
			fmt.Fprintf(notes, "miruvor: %s runs at %s: restart it at %s, or run miruvor node "+
				"move %[1]s %[2]s\n", n.Label(), n.RunsAt, n.Peer)
		case verdict.IsNotStarted(n):
			fmt.Fprintf(notes, "miruvor: node %d was added and has not started yet: start it, or "+
				"run miruvor node remove %[1]d\n", uint64(n.ID))
		}
	}
}

// nodeLines returns a table of nodes. view tells where the replicas are, and may be empty.
func nodeLines(nodes []kv.NodeStatus, view *overview.View) []string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NODE\tID\tSTATE\tPEERS\tCLIENTS")
	for i := range nodes {
		n := &nodes[i]
		state, peer := linkState(n), orDash(n.Peer)
		if n.Lost && !n.Leaving && view.HasPlaces() && view.CopiesOn(n.ID) == "" {
			state = "lost, and replaced"
		}
		if n.RunsAt != "" {
			peer += " (runs at " + n.RunsAt + ")"
		}
		fmt.Fprintf(table, "%s\t%d\t%s\t%s\t%s\n", cmp.Or(n.Name, "(unnamed)"),
			uint64(n.ID), state, peer, orDash(n.Client))
	}
	_ = table.Flush() // a strings.Builder takes everything
	return strings.Split(strings.TrimSpace(text.String()), "\n")
}

// linkState returns the state of a node's connection to the node that was asked.
func linkState(n *kv.NodeStatus) string {
	switch {
	case n.Leaving:
		return "leaving"
	case verdict.IsNotStarted(n):
		return verdict.StateNotStarted
	case n.Lost:
		return "lost, and being replaced"
	case n.LostIn > 0:
		return fmt.Sprintf("not connected, replaced in %v", time.Duration(n.LostIn)*time.Second)
	case !n.Connected:
		return "not connected"
	case n.Learner:
		return "connected, learner"
	case n.Joining:
		return "connected, gets shards" // it may have been a member for long
	case n.Drained:
		return "connected, drained"
	}
	return "connected"
}

func newNodeAdd() *cobra.Command {
	var learner bool
	c := &userCommand{}
	cmd := c.addTo(&cobra.Command{
		Use:   "add NAME ADDRESS",
		Short: "Add a node before it is started, and print how to start it",
		Long: `Add a node to the cluster before it is started, and print how to start it.
ADDRESS is where other nodes will reach it. A node that is started with --join is added
automatically, so this is only needed to reserve the name and the address, or to add
a learner.`,
		Example: "  miruvor node add n4 10.0.0.4:2380",
		RunE: func(cmd *cobra.Command, args []string) error {
			n, err := newcomer(args)
			if err != nil {
				return err
			}
			var members []kv.NodeStatus
			add := func(ctx context.Context, client *httpclient.Client) (kv.NodeStatus, error) {
				addNode := client.AddNode
				if n.Learner = learner; learner {
					addNode = client.AddLearner
				}
				var err error
				if members, err = client.Nodes(ctx); err == nil {
					n.ID, err = addNode(ctx, n.Name, n.Peer)
				}
				return n, err
			}
			return show(c, cmd, add, func(n kv.NodeStatus) []string {
				return []string{
					n.Name + " was added. Start it, with a new data directory:", "",
					"  " + joinCommand(&n, members),
				}
			})
		},
	}, 2)
	cmd.Flags().BoolVar(&learner, "learner", false, "it votes only after miruvor node promote")
	return cmd
}

func newNodePromote() *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   "promote NAME",
		Short: "Promote a learner to a voter",
		Long: `Promote a learner to a voter. NAME may be its id, too. The
command fails until the learner has caught up, and returns once it votes in all its shards.`,
		Example: "  miruvor node promote n4",
		RunE: func(cmd *cobra.Command, args []string) error {
			promote := func(ctx context.Context, client *httpclient.Client) (kv.NodeStatus, error) {
				n, err := client.Node(ctx, args[0])
				if err != nil {
					return n, err
				}
				n.Learner = false
				return n, client.PromoteNode(ctx, n.ID)
			}
			return show(c, cmd, promote, func(n kv.NodeStatus) []string {
				return []string{n.Label() + " is a voting member"}
			})
		},
	}, 1)
}

// newcomer parses the arguments NAME and ADDRESS.
func newcomer(args []string) (kv.NodeStatus, error) {
	n := kv.NodeStatus{Name: args[0], Joining: true}
	if n.Name == "" {
		return n, term.Usagef("NAME is empty")
	}
	address, err := notation.ParseAddress(args[1], notation.PeerPort)
	if err == nil && !config.IsConcrete(address.String()) {
		err = config.ErrEveryInterface
	}
	if err != nil {
		return n, term.Usagef("ADDRESS is %q: %w", args[1], err)
	}
	n.Peer = address.String()
	return n, nil
}

// dataSuggested is the data directory in the manual. The default would depend on where a node is
// started.
const dataSuggested = "/var/lib/miruvor"

// joinCommand returns the command that starts a node which joins the cluster of
// members.
func joinCommand(n *kv.NodeStatus, members []kv.NodeStatus) string {
	host, _, _ := net.SplitHostPort(n.Peer)
	client := notation.Address{Host: host, Port: notation.ClientPort}
	var join []string
	for _, m := range members {
		if m.Connected && !m.Leaving {
			join = append(join, m.Peer)
		}
	}
	return fmt.Sprintf("miruvor start --name %s --data %s --client %v --peer %s --join %s",
		term.Quoted(n.Name), dataSuggested, client, n.Peer, strings.Join(join, ","))
}

func newNodeMove() *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   "move NAME ADDRESS",
		Short: "Change the peer address of a node",
		Long: `Change the peer address of a node. NAME may be its id, too.
A node that runs stays at its old address until you restart it with the new one.

A node that is started with another address than the cluster knows tells the others by
itself, if it reaches one of them.`,
		Example: "  miruvor node move n4 10.0.1.4:2380",
		RunE: func(cmd *cobra.Command, args []string) error {
			to, err := newcomer(args)
			if err != nil {
				return err
			}
			move := func(ctx context.Context, client *httpclient.Client) (kv.NodeStatus, error) {
				n, err := client.Node(ctx, args[0])
				if err == nil {
					err = client.MoveNode(ctx, n.ID, to.Peer)
				}
				return n.Moved(to.Peer), err
			}
			return show(c, cmd, move, func(n kv.NodeStatus) []string {
				lines := []string{fmt.Sprintf("%s is at %s", n.Label(), n.Peer)}
				if n.RunsAt != "" {
					lines = append(lines, "It still runs at "+n.RunsAt+": restart it with the "+
						"new address.")
				}
				return lines
			})
		},
	}, 2)
}
