package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/settings"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/takeover"
	"github.com/miruvor/miruvor/internal/server"
	"github.com/miruvor/miruvor/internal/server/config"
	"github.com/miruvor/miruvor/internal/server/discovery"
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
	// asEtcd is true if the node was started with etcd's command line.
	asEtcd   bool
	settings *settings.Node
	// prepare is nil except in processes of tests.
	prepare func(*node.Config)
	notes   []startNote
	// discovery is nil unless etcd's flags ask for it.
	discovery *discovery.Settings
	takeover  takeover.Options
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
	s.settings = settings.AddNode(cmd)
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

// configure returns the configuration of the node, or all errors.
func (s *startCommand) configure(environ []string) (*config.Resolved, error) {
	n := s.settings
	loadErr := n.Load(environ)
	n.Config.AsEtcd, n.Config.Unnamed = s.asEtcd, !n.Given["name"]
	n.Config.ReplicateEverywhere = s.asEtcd && !n.Given["replicas"]
	c, err := n.Config.Resolve()
	if err := errors.Join(loadErr, n.Locate(err), n.Locate(c.CheckDir())); err != nil {
		return nil, term.Usage(err)
	}
	return c, nil
}

// runWith runs the node until a signal. environ is the environment.
func (s *startCommand) runWith(cmd *cobra.Command, environ []string) error {
	c, err := s.configure(environ)
	if err != nil {
		return err
	}
	log := s.settings.Log.Open(cmd)
	logger := slog.New(log.Handler(log)).With("node", c.Node.Name)
	if c.MustDiscover {
		if c, err = s.discover(cmd.Context(), c, logger); err != nil {
			return err
		}
	}
	c.Node.Logger = logger
	if err := process.Tune(c.Node.Logger, &c.Node); err != nil {
		return term.Usage(s.settings.Locate(err))
	}
	for _, warning := range s.settings.Warnings {
		c.Node.Logger.Warn(warning)
	}
	for _, warning := range c.Warnings {
		c.Node.Logger.Warn(withEtcdsFlags(warning))
	}
	for _, note := range s.notes {
		c.Node.Logger.Info(note.text, note.facts...)
	}
	if s.prepare != nil {
		s.prepare(&c.Node)
	}
	o := server.Options{Stderr: log}
	if s.asEtcd {
		s.takeover.AllowPlaintext = s.settings.Config.AllowPlaintext
		o.Prepare = s.takeover.Prepare
	}
	if s.settings.Config.Pprof {
		o.Profiles = process.Profiles()
	}
	for err = errStartAgain; errors.Is(err, errStartAgain); {
		if o.Listeners, err = server.Listen(c); err == nil {
			err = s.serve(cmd.Context(), c, o)
		}
	}
	return adviseRebuild(err, c.Node.Dir)
}

// errStartAgain means that the server has stopped for its rebuild.
var errStartAgain = errors.New("the node is being rebuilt")

// serve runs the server until ctx ends, and reports each of its states to the log and to systemd.
func (s *startCommand) serve(ctx context.Context, c *config.Resolved, o server.Options) error {
	systemd := process.NewSystemd(os.Getenv, describeAddresses(c))
	defer systemd.Start()()
	say := s.announcer(o.Stderr, c.Node.Logger)
	sayWaiting := func(reason string) { say("waiting", reason) }
	stayRemoved := func() error {
		systemd.SetNode(server.Removed{})
		say("removed", "it waits for a signal, since it keeps no data and would join again if it "+
			"were restarted")
		return server.Removed{}.Serve(ctx, c)
	}

	srv, err := server.Start(ctx, c, o)
	switch {
	case errors.Is(err, term.ErrInterrupted):
		say("stopped", "")
		return nil
	case server.WouldRejoin(c, err):
		return stayRemoved()
	case err != nil:
		return err
	}
	systemd.SetNode(srv)
	if err = srv.WaitReady(ctx, sayWaiting); err == nil {
		say("ready", describeAddresses(c))
		if s.asEtcd {
			logReadyAsEtcd(c, o.Listeners)
		}
		if err = srv.Wait(ctx); err == nil {
			err = srv.WaitSafeToStop(s.settings.Config.StopWait, sayWaiting)
		}
	}
	switch {
	case errors.Is(err, term.ErrInterrupted):
		err = nil
	case server.WouldRejoin(c, err):
		return errors.Join(srv.Stop(context.Background()), stayRemoved())
	}
	if peers := srv.OutvotedBy(ctx); peers != nil {
		err = errors.Join(err, srv.Stop(context.Background()))
		if failure := server.PrepareRebuild(&c.Node, peers); failure != nil {
			return errors.Join(err, failure)
		}
		return errStartAgain
	}
	say("stopping", "")
	systemd.NotifyStopping()
	if err = errors.Join(err, srv.Stop(context.Background())); err == nil {
		say("stopped", "")
	}
	return err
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

// describeAddresses returns the node's addresses and its data directory as text.
func describeAddresses(c *config.Resolved) string {
	data := "in " + c.Node.Dir
	if c.Node.Durability == node.DurabilityMemory {
		data = "in memory only"
	}
	return fmt.Sprintf("clients at %s, peers at %s, data %s", c.ClientURL(),
		c.Node.AdvertisePeer, data)
}

// announcer returns a function that logs the node's state in plain words.
func (s *startCommand) announcer(w io.Writer, logger *slog.Logger) func(what, detail string) {
	if s.asEtcd || s.settings.Log.IsJSON() {
		return func(what, detail string) { logger.Info(what, "detail", detail) }
	}
	return func(what, detail string) {
		switch {
		case what == "waiting":
			what += " for " + detail
		case detail != "":
			what += ": " + detail
		}
		fmt.Fprintf(w, "miruvor: %s is %s\n", s.settings.Config.Name, what)
	}
}
