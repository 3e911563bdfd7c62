package ctl

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/notation"
)

// endpointList is a flag with a list of nodes. Its first use replaces the default,
// later ones add to it.
type endpointList struct {
	list  *[]string
	given bool
	// open is true if a use ended with a comma, argsBefore is the number of arguments
	// before it.
	open       bool
	argsBefore int
	// flags is the flag set of the list.
	flags *pflag.FlagSet
}

var _ pflag.Value = (*endpointList)(nil)

// String implements pflag.Value.
func (l *endpointList) String() string {
	if l.list == nil || len(*l.list) == 0 {
		return ""
	}
	return "[" + strings.Join(*l.list, ",") + "]"
}

// Type implements pflag.Value.
func (l *endpointList) Type() string { return "strings" }

// Set implements pflag.Value.
func (l *endpointList) Set(text string) error {
	items := notation.List(strings.Trim(text, `"'[] `))
	if len(items) == 0 {
		return errors.New("it is empty")
	}
	if !l.given {
		*l.list = nil
	}
	l.given, l.open = true, strings.HasSuffix(strings.TrimSpace(text), ",")
	l.argsBefore = l.flags.NArg()
	*l.list = append(*l.list, items...)
	return nil
}

// checkSplit refuses a list that a shell has split at its spaces: the rest of it would
// be taken for a key.
func (l *endpointList) checkSplit(args []string) error {
	if !l.open || len(args) <= l.argsBefore {
		return nil
	}
	return term.Usagef("--endpoints ends with a comma, and %q follows as an argument: put a list "+
		"with spaces in quotes, or remove the comma", args[l.argsBefore])
}

// readEndpoint returns an endpoint in the form for clients: host:port, or
// https://host:port.
func readEndpoint(text string) (string, error) {
	address, err := notation.ParseAddress(text, notation.ClientPort)
	if err != nil {
		return "", fmt.Errorf("%q: %w", text, err)
	}
	if address.Host == "" {
		address.Host = "127.0.0.1"
	}
	if address.Secure {
		return "https://" + address.String(), nil
	}
	return address.String(), nil
}

// checkEndpointsVariable refuses a variable that was probably meant to be
// MIRUVOR_ENDPOINTS: without it, the command would use another cluster.
func checkEndpointsVariable(environ []string) error {
	variables := term.VariablesOf(environ)
	if variables[term.EndpointsEnv] != "" {
		return nil
	}
	for name, value := range variables {
		rest, ok := strings.CutPrefix(strings.ToUpper(name), term.EnvPrefix)
		if ok && notation.Nearest(rest, []string{"endpoints"}) != "" {
			return term.Usagef("there is no variable %s; write %s=%s", name, term.EndpointsEnv,
				value)
		}
	}
	return nil
}
