package cli

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/ctl"
	"github.com/miruvor/miruvor/internal/cli/settings"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/server"
	"github.com/miruvor/miruvor/internal/server/config"
	"github.com/miruvor/miruvor/internal/server/process"
)

type demoCommand struct {
	nodes, shards          int
	data                   string
	ephemeral              bool
	clientPorts, peerPorts portList
	splitAt                settings.KeyList
	// base has the settings that all nodes share.
	base    config.Config
	logging settings.Log
}

func newDemo() *cobra.Command {
	d := &demoCommand{}
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run a whole cluster in this process, to look around",
		Long: `Run a whole cluster in this process, on loopback, until Ctrl-C. Data is kept: a demo
that is started again with the same flags finds it.

Peers listen on the port after the client port of their node, or a thousand
above it if that is taken by another node of the demo.`,
		GroupID: term.GroupServer,
		Example: `  miruvor demo
  miruvor demo --nodes 5 --ephemeral
  miruvor demo --nodes 4 --client-ports 4001,4002,4003,4004`,
		Args:              cobra.ExactArgs(0),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              d.run,
	}
	d.addFlags(cmd)
	return cmd
}

func (d *demoCommand) addFlags(cmd *cobra.Command) {
	d.base = config.Default()
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.IntVar(&d.nodes, "nodes", 3, "number of nodes")
	flags.IntVar(&d.shards, "shards", 4, "number of shards")
	flags.Var(&d.splitAt, "split-at",
		"a,b: first keys of the second shard, the third and so\n"+
			"on, percent-encoded; else letters and digits are spread")
	term.AddPath(flags, &d.data, "data", config.DataRoot,
		"data directory, one below it for each node")
	flags.BoolVar(&d.ephemeral, "ephemeral", false, "keep everything in memory")
	flags.Var(&d.clientPorts, "client-ports",
		"a port for each node's clients, else 2379,22379,32379")
	flags.Var(&d.peerPorts, "peer-ports", "a port for each node's peers, else as said above")
	settings.AddCompaction(cmd, &d.base)
	d.logging.AddFlags(cmd, "warn")
}

func (d *demoCommand) run(cmd *cobra.Command, _ []string) error {
	if err := d.complete(cmd); err != nil {
		return term.Usage(err)
	}
	configs, err := d.configs()
	if err != nil {
		return err
	}
	screen := term.NewScreen(cmd.ErrOrStderr())
	log := d.logging.Open(cmd)
	screen.Out = log
	logger := slog.New(log.Handler(screen))
	if !cmd.Flags().Changed("log-level") {
		// Nodes that start and stop together miss each other, and log it.
		d.logging.Mute()
	}
	var nodes []*node.Config
	for _, c := range configs {
		c.Node.Logger = logger.With("node", c.Node.Name)
		nodes = append(nodes, &c.Node)
	}
	if err := process.Tune(logger, nodes...); err != nil {
		return err
	}
	for _, text := range settings.Unread(cmd, term.VariablesOf(os.Environ())) {
		fmt.Fprintln(screen, "miruvor:", text)
	}
	cluster, err := server.StartGroup(configs, log)
	if err != nil {
		return err
	}
	err = cluster.WaitReady(cmd.Context(), func(reason string) {
		screen.Show("waiting for "+reason, "")
	})
	if err == nil {
		d.logging.Unmute()
		d.logging.Print(cmd.OutOrStdout(), d.banner(configs))
		err = watchDemo(cmd.Context(), cluster, screen)
	}
	if errors.Is(err, term.ErrInterrupted) {
		err = nil
	}
	screen.End()
	d.logging.Mute()
	fmt.Fprintln(screen, "miruvor: stopping")
	if err = errors.Join(err, cluster.Stop()); err == nil {
		fmt.Fprintln(screen, "miruvor: stopped, "+d.farewell())
	}
	return err
}

func (d *demoCommand) farewell() string {
	if d.ephemeral {
		return "and nothing is kept"
	}
	return "the data is in " + d.data
}

// The limits of a demo.
const (
	demoNodesMax  = 7
	demoShardsMax = 64
)

// complete fills in defaults, and returns all errors.
func (d *demoCommand) complete(cmd *cobra.Command) error {
	var problems []error
	bad := func(format string, args ...any) {
		problems = append(problems, fmt.Errorf(format, args...))
	}
	given := cmd.Flags().Changed
	if given("client-ports") && !given("nodes") {
		d.nodes = len(d.clientPorts)
	}
	if given("split-at") && !given("shards") {
		d.shards = len(d.splitAt) + 1
	}
	if d.nodes < 1 || d.nodes > demoNodesMax {
		bad("--nodes is %d, it must be from 1 to %d", d.nodes, demoNodesMax)
	}
	if d.shards < 1 || d.shards > demoShardsMax {
		bad("--shards is %d, it must be from 1 to %d", d.shards, demoShardsMax)
	}
	if err := d.base.Validate(); err != nil {
		problems = append(problems, err)
	}
	if d.ephemeral && given("data") {
		bad("--ephemeral and --data exclude each other")
	}
	if len(problems) == 0 {
		problems = d.completePorts()
	}
	if len(problems) == 0 && !d.ephemeral {
		problems = d.checkNodesOfData()
	}
	if !given("split-at") && d.shards >= 1 {
		d.splitAt = spreadSplits(d.shards)
	}
	return errors.Join(problems...)
}

// banner returns the addresses of the nodes and commands to try.
func (d *demoCommand) banner(configs []*config.Resolved) string {
	var b strings.Builder
	where := "data in " + d.data
	if d.ephemeral {
		where = "all in memory"
	}
	fmt.Fprintf(&b, "Miruvor %s, a demo: %d nodes, %d shards, %s\n\n",
		server.Version(), d.nodes, d.shards, where)
	for _, c := range configs {
		fmt.Fprintf(&b, "  %s  clients http://%s  peers %s\n", c.Node.Name, c.Node.AdvertiseClient,
			c.Node.Listen)
	}
	first, last := configs[0].Node.AdvertiseClient, configs[len(configs)-1].Node.AdvertiseClient
	command, endpoints := commandName(), ""
	if first != ctl.EndpointDefault {
		endpoints = " --endpoints " + first
	}
	fmt.Fprintf(&b, "\nOpen http://%s in a browser to look around.\n", first)
	fmt.Fprintf(&b, "\nFive things to try in another terminal:\n\n"+
		"  curl -X PUT -d world http://%s/v1/kv/hello; curl http://%s/v1/kv/hello\n"+
		"  curl 'http://%s/v1/kv?prefix=h'\n"+
		"  %s watch%s\n"+
		"  %s status%s\n"+
		"  %s bench%s\n\nCtrl-C stops it.\n\n",
		first, last, first, command, endpoints, command, endpoints, command, endpoints)
	return b.String()
}

// commandName returns the command that runs this program again.
func commandName() string {
	path, err := os.Executable()
	if err == nil && strings.Contains(path, string(filepath.Separator)+"go-build") {
		return "go run ."
	}
	return os.Args[0]
}
