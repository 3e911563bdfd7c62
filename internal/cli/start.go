package cli

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/settings"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/server"
	"github.com/miruvor/miruvor/internal/server/process"
)

const startText = `Start a node. With --join it joins a cluster that runs. With
--initial-cluster it is a member of a new one, which begins to serve once all its members
have started. With neither it is a cluster of one node.

Each flag can also be set by the environment variable in brackets, or by a line of FILE,
such as "peer: 10.0.0.1:2380", which is YAML. A flag wins over the environment, and the
environment over the file. Empty variables count as not set.
Sizes are written like 8GiB or 8GB, durations like 30s, 5m or 7d.

Whoever reaches the client port may do everything until authentication is enabled, so a node
listens on loopback unless --client and --peer say otherwise. Before you change that, give
it --cert-file: see miruvor cert --help and miruvor auth --help.

On SIGTERM or SIGINT the node finishes requests, hands its leaderships to other nodes
and stops. A second signal stops it at once. No acknowledged write is lost either way.`

type startCommand struct {
	// asEtcd tells that the node was started with etcd's command line.
	asEtcd   bool
	options  *settings.StartOptions
	settings *settings.Settings
	// prepare is nil except in processes of tests.
	prepare func(*node.Config)
	notes   []startNote
}

func newStart(prepare func(*node.Config)) *cobra.Command {
	return (&startCommand{prepare: prepare}).command()
}

func (s *startCommand) command() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "start",
		Short:   "Start a node, alone or as a member of a cluster",
		Long:    startText,
		GroupID: term.GroupServer,
		Example: `  miruvor start
  miruvor start /etc/miruvor.yaml
  miruvor start --name n1 --data /var/lib/miruvor --client 10.0.0.1:2379 --peer 10.0.0.1:2380 \
    --initial-cluster n1=10.0.0.1:2380,n2=10.0.0.2:2380,n3=10.0.0.3:2380`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.runWith(cmd, os.Environ())
		},
	}
	s.options = settings.AddStartFlags(cmd)
	cmd.Flags().String("config", "", "YAML file of settings")
	s.settings = settings.New(cmd.Flags(), "config")
	term.TakeArgument(cmd, "FILE", "config")
	take := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			if info, err := os.Stat(args[0]); err != nil || info.IsDir() {
				return cobra.NoArgs(cmd, args) // it may be a part of a value with spaces
			}
		}
		return take(cmd, args)
	}
	return cmd
}

// configure returns the node of the settings, or all errors. environ is the
// environment.
func (s *startCommand) configure(environ []string) (server.InstanceConfig, error) {
	err := s.settings.Load(environ)
	config, err2 := s.options.Config()
	config.Node.Cluster.Unnamed = !s.settings.Given["name"] &&
		s.options.Cluster.PeerOf(s.options.Name) == ""
	config.Node.Cluster.Everywhere = s.asEtcd && !s.settings.Given["replicas"]
	if err == nil {
		err = s.settings.Locate(s.options.Zeros())
	}
	err = errors.Join(err, s.settings.Locate(err2),
		s.settings.Locate(refuseUnreadData(&config.Node)), refuseNobodyToAsk(&config.Node))
	if err != nil {
		return config, term.Usage(err)
	}
	return config, nil
}

// runWith runs the node until a signal. environ is the environment.
func (s *startCommand) runWith(cmd *cobra.Command, environ []string) error {
	config, err := s.configure(environ)
	if err != nil {
		return err
	}
	if config.Node.MemoryBytes, err = process.ShareMemory(1, config.Node.CacheBytes); err != nil {
		return term.Usage(s.settings.Locate(err))
	}
	log := s.options.Log.Open(cmd)
	logger := slog.New(log.Handler(log)).With("node", config.Node.Name)
	config.Node.Logger, config.Process = logger, log
	for _, warning := range s.settings.Warnings {
		logger.Warn(warning)
	}
	for _, note := range s.notes {
		logger.Info(note.text, note.facts...)
	}
	if s.prepare != nil {
		s.prepare(&config.Node)
	}
	closeAudit, err := s.options.SignIn.OpenAudit(&config, log)
	if err != nil {
		return err
	}
	defer closeAudit()
	listener, err := config.ListenForAll(s.options.Addresses.Probes)
	if err != nil {
		return err
	}
	config.Node.OnEngineWork = process.ProcessThreads().NoteWork
	config.Node.FilesMax = process.ShareFiles(1, logger)
	process.RelaxTimers()
	systemd := process.NewSystemd(os.Getenv, describeAddresses(&config))
	defer systemd.Start()()
	say := s.announcer(log, logger)
	i, err := server.Start(cmd.Context(), config, listener)
	if errors.Is(err, term.ErrInterrupted) {
		say("stopped", "")
		return nil
	}
	if wouldJoinAgain(&config.Node, err) {
		err = server.CloseAll(slices.Concat(config.Further, config.Metrics))
		return errors.Join(err, s.stayRemoved(cmd.Context(), &config.Node, systemd, say))
	}
	if err != nil {
		return adviseRebuild(err, config.Node.Dir)
	}
	systemd.SetNode(i.Node)
	tellWaiting := func(waiting string) { say("waiting", waiting) }
	if err = i.WaitReady(cmd.Context(), tellWaiting); err == nil {
		say("ready", describeAddresses(&config))
		if err = i.Wait(cmd.Context()); err == nil {
			err = i.AwaitSafeStop(s.options.Service.StopWait, tellWaiting)
		}
	}
	if errors.Is(err, term.ErrInterrupted) {
		err = nil
	}
	if wouldJoinAgain(&config.Node, err) {
		err = i.StopAfter(err)
		return errors.Join(err, s.stayRemoved(cmd.Context(), &config.Node, systemd, say))
	}
	say("stopping", "")
	systemd.NotifyStopping()
	if err = errors.Join(err, i.StopAfter(err)); err == nil {
		say("stopped", "")
	}
	return adviseRebuild(err, config.Node.Dir)
}

// adviseRebuild adds advice to an error about damage.
func adviseRebuild(err error, dir string) error {
	if !errors.Is(err, kv.ErrCorrupt) {
		return err
	}
	return fmt.Errorf("%w; miruvor check %s lists all that is damaged, and "+
		"in a cluster of several nodes, miruvor rebuild %[2]s replaces it with a copy from "+
		"the others",
		err, dir)
}

// refuseUnreadData refuses --durability memory if the directory has data, since the
// node would not read it.
func refuseUnreadData(c *node.Config) error {
	if c.Durability != node.DurabilityMemory {
		return nil
	}
	if _, err := os.Stat(filepath.Join(c.Dir, "node.json")); err != nil {
		return nil
	}
	return fmt.Errorf("--durability is memory, but %s holds the data of a node, "+
		"which would not be read: give another --data or another --durability", c.Dir)
}

// refuseNobodyToAsk refuses a node without data that may not found a cluster, and knows of none.
func refuseNobodyToAsk(c *node.Config) error {
	if cl := c.Cluster; !cl.MustExist || len(cl.Members) > 1 || len(cl.Join) > 0 {
		return nil
	}
	if _, err := os.Stat(filepath.Join(c.Dir, "node.json")); err == nil {
		return nil
	}
	return fmt.Errorf("--initial-cluster-state is existing, but %s has no data and "+
		"--initial-cluster names no other node: a new cluster would begin", c.Dir)
}

// describeAddresses returns the node's addresses and its data directory as text.
func describeAddresses(c *server.InstanceConfig) string {
	data := "in " + c.Node.Dir
	if c.Node.Durability == node.DurabilityMemory {
		data = "in memory only"
	}
	clients := c.Node.AdvertiseClient
	if !strings.HasPrefix(clients, "https://") {
		clients = "http://" + clients
	}
	return fmt.Sprintf("clients at %s, peers at %s, data %s", clients,
		c.Node.AdvertisePeer, data)
}

// announcer returns a function that logs the node's state in plain words.
func (s *startCommand) announcer(w io.Writer, logger *slog.Logger) func(what, detail string) {
	if s.options.Log.Format.Value == "json" {
		return func(what, detail string) { logger.Info(what, "detail", detail) }
	}
	return func(what, detail string) {
		switch {
		case what == "waiting":
			what += " for " + detail
		case detail != "":
			what += ": " + detail
		}
		fmt.Fprintf(w, "miruvor: %s is %s\n", s.options.Name, what)
	}
}
