package settings

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/miruvor/miruvor/internal/backup/archive"
	"github.com/miruvor/miruvor/internal/cli/contexts"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/lazy"
	"github.com/miruvor/miruvor/internal/notation"
)

// EtcdPrefix is the prefix of etcd's environment variables.
const EtcdPrefix = "ETCD_"

// ofService matches the variables that Kubernetes, and Docker for links, sets in every
// container for a service, after the service's name.
var ofService = lazy.Regexp(
	`_(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)$`)

// IsOfService reports whether Kubernetes sets such a variable for a service called
// miruvor, etcd or the like.
func IsOfService(name, value string) bool {
	return ofService().MatchString(name) || strings.HasSuffix(name, "_PORT") &&
		strings.Contains(value, "://")
}

// lostForGood are the settings without which a node would write to a wrong directory,
// or bootstrap a cluster of its own.
var lostForGood = []string{"config", "data", "initial-cluster", "initial-cluster-token"}

// checkVariables looks for variables that were probably meant to be settings. given has
// the settings that are set.
func (s *Settings) checkVariables(variables map[string]string, given map[string]bool) {
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		value := variables[name]
		switch upper := strings.ToUpper(name); {
		case IsOfService(upper, value):
		case strings.HasPrefix(upper, term.EnvPrefix):
			s.checkOwn(name, upper[len(term.EnvPrefix):], value)
		case strings.HasPrefix(name, EtcdPrefix):
			s.checkEtcds(name, value, given)
		}
	}
}

// ownVariables are the variables of other commands.
var ownVariables = []string{
	term.EndpointsEnv, term.FromUserEnv, term.EnvName("user"), term.EnvName("password"),
	term.EnvName("cacert"), term.EnvName("cert"), term.EnvName("key"), term.EnvName("tenant"),
	term.DecryptWithEnv, archive.CredentialsEnv, term.EnvName("context"), contexts.PathEnv,
}

// Unread returns the variables that match flags of cmd, which reads no variables, each
// with the flag to use.
func Unread(cmd *cobra.Command, variables map[string]string) []string {
	var told []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if value := variables[term.EnvName(f.Name)]; value != "" && !f.Changed {
			told = append(told, fmt.Sprintf("%s does not read %s; write --%s=%s",
				cmd.Name(), term.EnvName(f.Name), f.Name, term.Quoted(value)))
		}
	})
	return told
}

// checkOwn refuses a variable if it is clear which setting was meant, and otherwise
// warns of it: an image may have variables of its own.
func (s *Settings) checkOwn(name, rest, value string) {
	if flag := s.find(rest); flag != "" && term.EnvName(flag) == name ||
		name == term.EnvName(s.file) ||
		slices.Contains(ownVariables, name) {
		return
	}
	m := Suggest(rest, append(s.names(), s.file))
	if m == nil || m.setting == "" {
		advice := "miruvor start --help lists those that are"
		switch {
		case m != nil:
			advice = m.instead
		case notation.Fold(rest) == "port":
			advice = "the address for clients is " + term.EnvName("client") + "=HOST:PORT"
		}
		s.Warnings = append(s.Warnings, fmt.Sprintf("%s is no setting and is ignored; %s",
			name, advice))
		return
	}
	s.problems = append(s.problems,
		fmt.Errorf("%s is no setting; %s", name, m.Advice(term.EnvPrefix, "=", value)))
}

// checkEtcds reports a variable of etcd whose setting is not set here: somebody has
// replaced etcd by Miruvor.
func (s *Settings) checkEtcds(name, value string, given map[string]bool) {
	rest := strings.TrimPrefix(name, EtcdPrefix)
	setting := s.find(rest)
	m := &suggestion{setting: setting}
	if setting == "" {
		if other, ok := otherNames[notation.Fold(rest)]; ok {
			m = &other
		}
	}
	if m.setting == "" || given[m.setting] {
		return
	}
	text := fmt.Sprintf("%s is etcd's and is not read; %s", name,
		m.Advice(term.EnvPrefix, "=", value))
	if slices.Contains(lostForGood, m.setting) {
		s.problems = append(s.problems, fmt.Errorf("%s, or unset %s", text, name))
		return
	}
	s.Warnings = append(s.Warnings, text)
}
