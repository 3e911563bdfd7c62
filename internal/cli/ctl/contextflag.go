package ctl

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/contexts"
	"github.com/miruvor/miruvor/internal/cli/term"
)

// contextFlag chooses the context of a command.
type contextFlag struct {
	name string
	// source, unless nil, is asked in place of the current context.
	source func() (*contexts.Context, error)
	// applied names the flags that the context has set.
	applied []string
	// usesTLS makes TLS the default for endpoints that replace the context's, too.
	usesTLS bool
}

// IsFromContext reports whether a flag has its value from a context.
func (r *Remote) IsFromContext(flag string) bool {
	// A password that was typed belongs to the context's user.
	return slices.Contains(r.context.applied, flag) ||
		flag == "password" && slices.Contains(r.context.applied, "user")
}

func (f *contextFlag) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.name, "context", "",
		"saved endpoints and credentials; see miruvor context\n["+term.EnvName("context")+"]")
	if err := cmd.RegisterFlagCompletionFunc("context", completeContexts); err != nil {
		panic(err) // the flag was added a line above
	}
}

// choose returns the context, nil for none. The credentials of one that the command line has not
// named go to no other endpoints than its own. overrides is true if it beats the variables.
func (f *contextFlag) choose(cmd *cobra.Command) (_ *contexts.Context, overrides bool, _ error) {
	flags, variables := cmd.Flags(), term.VariablesOf(os.Environ())
	name, overrides := f.name, flags.Changed("context")
	if f.source != nil && !overrides {
		c, err := f.source()
		return c, true, err
	}
	switch {
	case overrides:
	case flags.Changed("endpoints"):
		return nil, false, nil
	case variables[term.EnvName("context")] != "" && variables[term.EndpointsEnv] != "":
		return nil, false, term.Usagef("%s and %s are both set; unset one", term.EndpointsEnv,
			term.EnvName("context"))
	case variables[term.EndpointsEnv] != "":
		return nil, false, nil
	default:
		name = variables[term.EnvName("context")]
	}
	file, err := contexts.Read()
	if err != nil {
		return nil, false, term.Usage(err)
	}
	if !overrides {
		if name = cmp.Or(name, file.Current); name == "" {
			return nil, false, nil
		}
	}
	c, err := file.Get(name)
	if err != nil {
		return nil, false, term.Usage(err)
	}
	return &c, overrides, nil
}

// apply sets the flags that are not given from the context. It returns the function that reads
// the variables which still count.
func (f *contextFlag) apply(cmd *cobra.Command) (getenv func(string) string, _ error) {
	c, overrides, err := f.choose(cmd)
	if c == nil || err != nil {
		return os.Getenv, err
	}
	if getenv = os.Getenv; overrides {
		getenv = func(string) string { return "" }
	}
	f.usesTLS = c.UsesTLS()
	insecure := ""
	if c.Insecure {
		insecure = "true"
	}
	// The flags of a line belong together: if the first is given, none comes from the context.
	for _, line := range [][][2]string{
		{{"endpoints", strings.Join(c.Endpoints, ",")}},
		{{"cacert", c.CACert}, {"insecure-skip-verify", insecure}},
		{{"cert", c.Cert}, {"key", c.Key}},
		{{"user", c.User}, {"password", c.Password}},
		{{"tenant", c.Tenant}},
	} {
		isGiven := func(name string) bool {
			return cmd.Flags().Changed(name) || getenv(term.EnvName(name)) != ""
		}
		if isGiven(line[0][0]) {
			continue
		}
		for _, flag := range line {
			if flag[1] != "" && !isGiven(flag[0]) {
				if err := cmd.Flags().Set(flag[0], flag[1]); err != nil {
					return getenv, err
				}
				f.applied = append(f.applied, flag[0])
			}
		}
	}
	return getenv, nil
}
