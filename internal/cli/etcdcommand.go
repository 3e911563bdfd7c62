package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/cli/settings"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/lazy"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/server"
	"github.com/miruvor/miruvor/internal/server/config"
	"github.com/miruvor/miruvor/internal/server/discovery"
	"github.com/miruvor/miruvor/internal/server/etcdflags"
	"github.com/miruvor/miruvor/internal/server/etcdlog"
)

// etcdCommand is miruvor etcd: miruvor start with etcd's flags.
type etcdCommand struct {
	start   *startCommand
	flags   *pflag.FlagSet
	environ []string
}

// etcdName is the program name with which it takes etcd's flags.
const etcdName = "etcd"

// calledAs returns the arguments for miruvor from a process's arguments. If the process
// is called etcd, it takes etcd's flags.
func calledAs(args []string) []string {
	name := filepath.Base(args[0])
	if strings.TrimSuffix(name, ".exe") == etcdName {
		return append([]string{etcdName}, args[1:]...)
	}
	return args[1:]
}

func newEtcd(prepare func(*node.Config)) *cobra.Command {
	return &cobra.Command{
		Use:                etcdName + " [etcd's flags]",
		Short:              "Start a node with etcd's flags, variables or configuration file",
		Long:               etcdHelp(),
		GroupID:            term.GroupServer,
		DisableFlagParsing: true,

		DisableFlagsInUseLine: true,
		ValidArgsFunction:     cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			start := &startCommand{prepare: prepare, asEtcd: true}
			e := &etcdCommand{start: start, environ: os.Environ()}
			e.flags = e.start.command().Flags()
			return e.run(cmd, args)
		},
	}
}

func (e *etcdCommand) run(cmd *cobra.Command, args []string) error {
	values, err := etcdflags.Parse(args)
	switch {
	case values["help"] == "true":
		return cmd.Help()
	case err != nil:
		return term.Usage(err)
	case values["version"] == "true":
		_, err := fmt.Fprintf(cmd.OutOrStdout(), "etcd Version: %s\nMiruvor Version: %s\n"+
			"Go Version: %s\nGo OS/Arch: %s\n", etcdapi.Version, server.Version(),
			runtime.Version(), platform)
		return err
	}
	e.start.settings.Log.AsEtcd = true
	e.setDefault("log-format", "json")
	if err = e.configure(cmd, values); err != nil {
		return e.start.settings.Log.Fatal(cmd, err)
	}
	isEtcds := func(entry string) bool { return strings.HasPrefix(entry, settings.EtcdPrefix) }
	err = e.start.runWith(cmd, slices.DeleteFunc(e.environ, isEtcds))
	if errors.Is(err, term.ErrInterrupted) {
		return nil
	}
	return e.start.settings.Log.Fatal(cmd, inEtcdsWords(err))
}

// configure turns etcd's settings into those of the start, and opens the outputs of the log.
func (e *etcdCommand) configure(cmd *cobra.Command, values etcdflags.Values) (err error) {
	if values, err = e.read(values); err != nil {
		return err
	}
	t, err := etcdflags.Translate(values)
	if err != nil {
		return err
	}
	e.apply(t, values)
	e.start.takeover.WALDir = values.Get("wal-dir")
	e.start.takeover.ForceNewCluster = values.Get("force-new-cluster") == "true"
	rotation := ""
	if values.Get("enable-log-rotation") == "true" {
		rotation = values.Get("log-rotation-config-json")
	}
	w, err := etcdlog.Open(values.Get("log-outputs"), rotation,
		cmd.OutOrStdout(), cmd.ErrOrStderr())
	if err == nil {
		cmd.Root().SetErr(w)
	}
	return err
}

// setDefault changes a setting, which still counts as not given.
func (e *etcdCommand) setDefault(setting, value string) {
	_ = e.flags.Lookup(setting).Value.Set(value) // errors are kept until the start
}

// read adds the environment to the values of flags, or replaces both by the
// configuration file, if there is one.
func (e *etcdCommand) read(values etcdflags.Values) (etcdflags.Values, error) {
	given := len(values)
	others, err := values.AddVariables(e.environ)
	path := values["config-file"]
	if path != "" {
		if given > 1 || len(values) > given {
			e.start.note("the configuration file replaces etcd's other flags and variables",
				"file", path)
		}
		values, unknown, err := etcdflags.ReadFile(path)
		if len(unknown) > 0 {
			e.start.note("etcd has no settings for these lines of the configuration file",
				"lines", unknown)
		}
		return values, err
	}
	others = slices.DeleteFunc(others, func(name string) bool {
		return settings.IsOfService(name, term.VariablesOf(e.environ)[name])
	})
	if len(others) > 0 {
		e.start.note("etcd has no settings for these variables", "variables", others)
	}
	return values, err
}

// apply sets the translated settings. Variables that begin with MIRUVOR_ may set other
// settings.
func (e *etcdCommand) apply(t *etcdflags.Translation, values etcdflags.Values) {
	e.setDefault("data", values.Get("name")+".etcd")
	e.setDefault("client", etcdflags.Find("listen-client-urls").Default)
	e.setDefault("peer", etcdflags.Find("listen-peer-urls").Default)
	c := &e.start.settings.Config
	c.StrictReconfig = values.Get("strict-reconfig-check") == "true"
	c.ReusePort = values.Get("socket-reuse-port") == "true"
	c.DialFromPeer = values.Gate("SetMemberLocalAddr")
	c.CompareAtStart = values.Gate("InitialCorruptCheck")
	c.NoGateway, c.LearnersMax = values.Get("enable-grpc-gateway") == "false", t.LearnersMax
	c.MemberURLs, c.Discovers, e.start.discovery = t.Members, t.Discovery != nil, t.Discovery
	c.Sites.Origins = notation.List(values["cors"])
	c.Sites.Hosts = notation.List(values["host-whitelist"])
	for _, s := range t.Settings {
		_ = e.flags.Set(s.Name, s.Value) // errors are kept until the start
	}
	e.start.settings.Config.EtcdTLS = config.EtcdTLS(t.TLS)
	e.start.settings.Warnings = t.Warnings
	var ignored []any
	for _, note := range t.Ignored {
		ignored = append(ignored, "--"+note.Flag, note.Text)
	}
	if len(ignored) > 0 {
		e.start.note("these flags of etcd change nothing here", ignored...)
	}
}

// discover finds the members of a new cluster, and returns the configuration with them.
func (s *startCommand) discover(
	ctx context.Context, c *config.Resolved, log *slog.Logger,
) (_ *config.Resolved, err error) {
	self := discovery.Self{Name: c.Node.Name, URLs: c.PeerURLs}
	if s.settings.Config.MemberURLs, err = s.discovery.Members(ctx, self, log); err != nil {
		return nil, term.Ended(ctx, err)
	}
	return s.settings.Config.Resolve()
}

// logReadyAsEtcd logs the lines for which tools wait after they have started etcd.
func logReadyAsEtcd(c *config.Resolved, bound server.Listeners) {
	c.Node.Logger.Info("ready to serve client requests")
	for i, l := range bound.Clients {
		text := "serving client traffic insecurely"
		if c.Clients[i].TLS {
			text = "serving client traffic securely"
		}
		c.Node.Logger.Info(text, "address", l.Addr().String())
	}
}

// startNote is a message for the log, once that is open.
type startNote struct {
	text  string
	facts []any
}

func (s *startCommand) note(text string, facts ...any) {
	s.notes = append(s.notes, startNote{text, facts})
}

var flagName = lazy.Regexp(`--[a-z][a-z-]+`)

// withEtcdsFlags replaces the flags in a text by etcd's names for them.
func withEtcdsFlags(text string) string {
	return flagName().ReplaceAllStringFunc(text, func(name string) string {
		return "--" + cmp.Or(etcdflags.FlagOf(name[2:]), name[2:])
	})
}

// inEtcdsWords is withEtcdsFlags for an error. As in etcd, a wrong setting has the exit code 1.
func inEtcdsWords(err error) error {
	var list []error
	for _, problem := range term.Problems(err) {
		list = append(list, term.Reword(problem, withEtcdsFlags(problem.Error())))
	}
	return errors.Join(list...)
}

const etcdText = `Start a node with the flags, environment variables (ETCD_NAME for --name) or the
configuration file of etcd 3.7. A binary or link that is called etcd does the same.

Miruvor's own settings can be given as variables, such as MIRUVOR_INITIAL_SHARDS=4:
see miruvor start --help. Here --data-dir is NAME.etcd by default, and the log is JSON.
`

// etcdHelp lists the flags by topic.
func etcdHelp() string {
	var b strings.Builder
	b.WriteString(etcdText)
	for _, group := range []struct {
		title  string
		effect etcdflags.Effect
	}{
		{"Flags:", etcdflags.Done},
		{"Refused, since it would be dangerous to ignore them:", etcdflags.Refused},
		{"Accepted, and without an effect here:", etcdflags.Ignored},
	} {
		b.WriteString("\n" + group.title + "\n")
		column := 0
		for i := range etcdflags.Flags {
			f := &etcdflags.Flags[i]
			if f.Effect != group.effect {
				continue
			}
			item := "  --" + f.Name
			if f.Effect == etcdflags.Done && f.Default != "" && !f.IsBool() {
				item += "=" + f.Default
			}
			if column+len(item) > helpColumns || group.effect == etcdflags.Done {
				b.WriteString("\n"[:min(1, column)])
				column = 0
			}
			b.WriteString(item)
			column += len(item)
		}
		b.WriteString("\n")
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// helpColumns is the width of a line of the help.
const helpColumns = 88
