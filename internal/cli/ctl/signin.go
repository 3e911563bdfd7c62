package ctl

import (
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
)

// signIn is the user of a client command.
type signIn struct {
	user, password, tenant string
}

func (s *signIn) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.user, "user", "",
		"user to sign in as, NAME or NAME:PASSWORD;\nwithout a password it is asked for\n["+
			term.EnvName("user")+"]")
	cmd.Flags().StringVar(&s.password, "password", "",
		"password of --user. Better use the variable: others may\nsee the command line\n["+
			term.EnvName("password")+"]")
	cmd.Flags().StringVar(&s.tenant, "tenant", "",
		"tenant in which root acts, or \"default\"\n["+term.EnvName("tenant")+"]")
}

// complete reads the environment variables, and asks for a missing password.
func (s *signIn) complete(cmd *cobra.Command, getenv func(string) string) error {
	if s.user == "" {
		s.user = term.Variable(getenv(term.EnvName("user")))
	}
	if !cmd.Flags().Changed("tenant") {
		s.tenant = term.Variable(getenv(term.EnvName("tenant")))
	} else if strings.TrimSpace(s.tenant) == "" {
		return term.Usagef(`--tenant is empty; "default" names the keys outside all tenants`)
	}
	if s.password == "" {
		s.password = getenv(term.EnvName("password"))
	}
	name, password := term.SplitUser(s.user)
	if password != "" {
		s.password = password
	}
	s.user = name
	switch {
	case name == "" && s.password != "":
		return term.Usagef("--password goes with --user")
	case name == "" || s.password != "":
		return nil
	case !term.IsTerminal(os.Stdin):
		return term.Usagef("--user %s has no password: write NAME:PASSWORD, or set %s", name,
			term.EnvName("password"))
	}
	var err error
	s.password, err = term.ReadPassword(cmd, name, false)
	return err
}

// Password returns the password that was given or typed, or "".
func (r *Remote) Password() string { return r.signIn.password }
