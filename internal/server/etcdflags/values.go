package etcdflags

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/notation"
)

// Values maps etcd flag names to their values.
type Values map[string]string

// set validates and stores a value as etcd would.
func (v Values) set(f *Flag, source, text string) error {
	if f.IsBool() {
		b, err := strconv.ParseBool(text)
		if err != nil {
			return fmt.Errorf("%s is %q, it must be true or false", source, text)
		}
		text = strconv.FormatBool(b)
	}
	v[f.Name] = text
	return nil
}

// Parse reads a command line as etcd does: with one dash or two, and the value after = or
// in the next argument. The error joins all problems.
func Parse(args []string) (Values, error) {
	v := Values{}
	var problems []error
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		name, value, hasValue := strings.Cut(strings.TrimPrefix(arg[min(1, len(arg)):], "-"), "=")
		if name == "h" {
			name = "help"
		}
		f := Find(name)
		switch {
		case !strings.HasPrefix(arg, "-") || name == "":
			problems = append(problems, notFlag(arg))
			continue
		case f == nil:
			problems = append(problems, unknown("--"+name))
			if !hasValue && len(args) > 0 && !strings.HasPrefix(args[0], "-") {
				args = args[1:] // which is its value
			}
			continue
		case !hasValue && f.IsBool():
			value = "true"
		case !hasValue && len(args) == 0:
			problems = append(problems, fmt.Errorf("--%s needs a value", name))
			continue
		case !hasValue:
			value, args = args[0], args[1:]
		}
		if err := v.set(f, "--"+name, value); err != nil {
			problems = append(problems, err)
		}
	}
	return v, errors.Join(problems...)
}

func notFlag(arg string) error {
	if arg == "gateway" || arg == "grpc-proxy" {
		return fmt.Errorf("there is no etcd %s here: clients can reach every node by itself", arg)
	}
	return fmt.Errorf("%q is no flag; put a value with spaces in quotes", arg)
}

func unknown(name string) error {
	var names []string
	for i := range Flags {
		names = append(names, Flags[i].Name)
	}
	if near := notation.Nearest(strings.TrimLeft(name, "-"), names); near != "" {
		return fmt.Errorf("etcd 3.7 has no flag %s; is it --%s?", name, near)
	}
	return fmt.Errorf("etcd 3.7 has no flag %s", name)
}

// variablePrefix begins the names of etcd's variables.
const variablePrefix = "ETCD_"

// Variable returns the name of a flag's environment variable.
func Variable(flag string) string {
	return variablePrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// notSettings are variables of etcd that set no flag.
var notSettings = []string{"ETCD_VERSION", "ETCD_UNSUPPORTED_ARCH"}

// AddVariables fills unset flags from the environment. It returns the names of variables
// that begin with ETCD_ and match no flag. Empty variables count as not set.
func (v Values) AddVariables(environ []string) (others []string, err error) {
	byVariable := map[string]string{}
	for i := range Flags {
		byVariable[Variable(Flags[i].Name)] = Flags[i].Name
	}
	var problems []error
	for _, entry := range environ {
		variable, text, _ := strings.Cut(entry, "=")
		name := byVariable[variable]
		if name == "" {
			rest := strings.TrimPrefix(variable, variablePrefix)
			name = strings.ToLower(strings.ReplaceAll(rest, "_", "-"))
		}
		f := Find(name)
		_, isSet := v[name]
		switch {
		case text == "" || isSet || !strings.HasPrefix(variable, variablePrefix):
		case f != nil:
			problems = append(problems, v.set(f, variable, text))
		case !slices.Contains(notSettings, variable):
			others = append(others, variable)
		}
	}
	return others, errors.Join(problems...)
}

// sections maps the sections of a configuration file to their flag prefixes.
var sections = map[string]string{
	"client-transport-security": "", "peer-transport-security": "peer-",
}

// sectionNames maps keys within sections to flag names.
var sectionNames = map[string]string{
	"allowed-cn": "cert-allowed-cn", "allowed-hostname": "cert-allowed-hostname",
	"skip-client-san-verification": "skip-client-san-verification",
}

// IsSection reports whether a key of the configuration file starts a section.
func IsSection(name string) bool {
	_, ok := sections[name]
	return ok || name == "discovery-config"
}

// SetFromFile stores an entry of the configuration file; section is "" at the top level.
// It returns false for an unknown name, which etcd ignores.
func (v Values) SetFromFile(section, name, text string) (known bool, err error) {
	flag := name
	switch {
	case section == "discovery-config":
		flag = "discovery-" + name
	case section != "":
		if other, ok := sectionNames[name]; ok {
			flag = other
		}
		flag = sections[section] + flag
		if flag == "cert-allowed-hostname" {
			flag = "client-" + flag
		}
	}
	if flag == "cert-allowed-cn" && text != "" {
		v[clientAllowedCN] = text
		return true, nil
	}
	f := Find(flag)
	if f == nil || f.Name == "config-file" {
		return false, nil
	}
	if number, err := strconv.ParseInt(text, 10, 64); err == nil && f.isDuration() {
		text = time.Duration(number).String() // in etcd's files they are nanoseconds
	}
	return true, v.set(f, name, text)
}

func (f *Flag) isDuration() bool {
	_, err := time.ParseDuration(f.Default)
	return err == nil && strings.HasSuffix(f.Default, "s")
}
