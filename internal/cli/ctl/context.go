package ctl

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/contexts"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/lazy"
)

func newContext() *cobra.Command {
	cmd := term.WithSubcommands(&cobra.Command{
		Use:   "context",
		Short: "Save the endpoints and credentials of clusters",
		Long: `A context has the endpoints, certificates, user and tenant for one cluster.
Commands use the one of --context or MIRUVOR_CONTEXT. If they name neither that nor
endpoints, they use the current one.`,
		Example: `  miruvor context save prod --endpoints 10.0.0.1 --cacert ca.crt --user root
  miruvor context save cp --from kubeadm
  miruvor status --context prod`,
	}, newContextSave(), newContextUse(), newContextList(), newContextShow(), newContextDelete())
	for _, sub := range cmd.Commands() {
		output := term.NewChoice(term.OutputTable, term.OutputJSON)
		term.AddChoice(sub, output, "output", "o", "output format")
	}
	return cmd
}

var contextName = lazy.Regexp(`^\w[\w.@-]*$`)

func newContextSave() *cobra.Command {
	from := ""
	cmd := &cobra.Command{
		Use:   "save NAME",
		Short: "Save a context, and make it the current one",
		Long: `Check that a cluster accepts the given flags and variables, and save them. The
password is saved too, in a file that only you may read. Certificates are saved as paths.`,
		Example: `  miruvor context save prod --endpoints 10.0.0.1 --cacert ca.crt --user root
  miruvor context save test --from etcdctl    # if its variables point to Miruvor
  sudo miruvor context save cp --from kubeadm`,
		Args: cobra.ExactArgs(1),
	}
	r := AddRemote(cmd)
	cmd.Flags().StringVar(&from, "from", "",
		"take the rest from etcdctl (its variables), from\nkubeadm, from a copy of "+
			contexts.KubeadmDir+", or from\nthe manifest of an API server")
	r.context.source = func() (*contexts.Context, error) { return contextFrom(from) }
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !contextName().MatchString(args[0]) {
			return term.Usagef("NAME is %q; it may have letters, digits and _.@-", args[0])
		}
		if err := r.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
			_, err := client.Status(ctx)
			return err
		}); err != nil {
			if from != "" && r.IsFromContext("endpoints") {
				err = fmt.Errorf("%w; the endpoints from %s must be Miruvor's, not those of an "+
					"etcd: --endpoints replaces them", err, from)
			}
			return fmt.Errorf("nothing was saved: %w", err)
		}
		return changeContexts(func(f *contexts.File) (err error) {
			f.Current = args[0]
			f.Contexts[args[0]], err = r.asContext()
			return err
		}, cmd, "saved %s in %s; it is the current context", args[0], contexts.Path())
	}
	return cmd
}

// contextFrom returns the context of --from, nil without that.
func contextFrom(source string) (*contexts.Context, error) {
	var c contexts.Context
	var err error
	switch info, _ := os.Stat(source); {
	case source == "":
		return nil, nil
	case source == "etcdctl":
		c, err = contexts.OfEtcdctl(term.VariablesOf(os.Environ()))
	case source == "kubeadm":
		c, err = contexts.OfKubeadm(contexts.KubeadmDir)
	case info != nil && info.IsDir():
		c, err = contexts.OfKubeadm(source)
	case info != nil:
		c, err = contexts.OfManifest(source)
	default:
		return nil, term.Usagef("--from is %q, it must be etcdctl, kubeadm, a directory or a file",
			source)
	}
	return &c, err
}

// asContext returns what the flags and variables have come to.
func (r *Remote) asContext() (c contexts.Context, err error) {
	c = contexts.Context{
		Endpoints: r.endpoints, CACert: r.tls.Authority, Cert: r.tls.Cert, Key: r.tls.Key,
		Insecure: r.tls.InsecureSkipVerify, User: r.signIn.user, Password: r.signIn.password,
		Tenant: r.signIn.tenant,
	}
	for _, path := range []*string{&c.CACert, &c.Cert, &c.Key} {
		if *path != "" && err == nil {
			*path, err = filepath.Abs(*path)
		}
	}
	return c, err
}

// changeContexts changes the file, and prints what was done, or as JSON all contexts.
func changeContexts(
	change func(*contexts.File) error, cmd *cobra.Command, done string, args ...any,
) error {
	f, err := contexts.Change(change)
	switch {
	case err != nil:
		return err
	case wantsJSON(cmd):
		return printContexts(cmd, f, f.Names())
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), done+"\n", args...)
	return err
}

func newContextUse() *cobra.Command {
	none := false
	cmd := &cobra.Command{
		Use:               "use NAME | --none",
		Short:             "Make a context the current one",
		GroupID:           term.GroupClient,
		ValidArgsFunction: completeContexts,
		Args: func(cmd *cobra.Command, args []string) error {
			if none {
				return cobra.NoArgs(cmd, args)
			}
			return cobra.ExactArgs(1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			name := strings.Join(args, "")
			return changeContexts(func(f *contexts.File) (err error) {
				if f.Current = name; !none {
					_, err = f.Get(name)
				}
				return err
			}, cmd, "the current context is %s", cmp.Or(name, "none"))
		},
	}
	cmd.Flags().BoolVar(&none, "none", false, "have no current context")
	return cmd
}

func newContextDelete() *cobra.Command {
	return &cobra.Command{
		Use:               "delete NAME",
		Short:             "Forget a context",
		GroupID:           term.GroupClient,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeContexts,
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeContexts(func(f *contexts.File) error {
				if _, exists := f.Contexts[args[0]]; !exists {
					_, err := f.Get(args[0])
					return err
				}
				if delete(f.Contexts, args[0]); f.Current == args[0] {
					f.Current = ""
				}
				return nil
			}, cmd, "deleted the context %s", args[0])
		},
	}
}

// listedContext is the JSON form of a context, without its password.
type listedContext struct {
	Name      string   `json:"name"`
	Current   bool     `json:"current"`
	Endpoints []string `json:"endpoints"`
	Cert      string   `json:"cert,omitempty"`
	User      string   `json:"user,omitempty"`
	Tenant    string   `json:"tenant,omitempty"`
}

func newContextList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the contexts", GroupID: term.GroupClient, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f, err := contexts.Read()
			if err != nil {
				return err
			}
			return printContexts(cmd, f, f.Names())
		},
	}
}

func newContextShow() *cobra.Command {
	return &cobra.Command{
		Use:               "show [NAME]",
		Short:             "List one context, by default the current one",
		GroupID:           term.GroupClient,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: completeContexts,
		RunE: func(cmd *cobra.Command, args []string) error {
			f, err := contexts.Read()
			if err != nil {
				return err
			}
			name := cmp.Or(strings.Join(args, ""), f.Current)
			if name == "" {
				return term.Usagef("NAME is missing, and there is no current context")
			}
			if _, err := f.Get(name); err != nil {
				return err
			}
			return printContexts(cmd, f, []string{name})
		},
	}
}

func wantsJSON(cmd *cobra.Command) bool {
	return cmd.Flag("output").Value.String() == term.OutputJSON
}

func printContexts(cmd *cobra.Command, f *contexts.File, names []string) error {
	list, lines := []listedContext{}, []string{"NAME\tENDPOINTS\tUSER\tTENANT"}
	for _, name := range names {
		c, isCurrent := f.Contexts[name], name == f.Current
		list = append(list, listedContext{name, isCurrent, c.Endpoints, c.Cert, c.User, c.Tenant})
		if isCurrent {
			name += " (current)"
		}
		lines = append(lines, fmt.Sprintf("%s\t%s\t%s\t%s", name,
			strings.Join(c.Endpoints, ","), cmp.Or(c.User, c.Cert, "-"), cmp.Or(c.Tenant, "-")))
	}
	if wantsJSON(cmd) {
		return term.PrintJSON(cmd.OutOrStdout(), map[string]any{"contexts": list})
	}
	return printColumns(cmd.OutOrStdout(), lines)
}

func completeContexts(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	f, err := contexts.Read()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return f.Names(), cobra.ShellCompDirectiveNoFileComp
}
