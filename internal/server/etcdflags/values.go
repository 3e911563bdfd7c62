package etcdflags

import (
	"cmp"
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

// Get returns the value of a flag, or else its default.
func (v Values) Get(name string) string { return cmp.Or(v[name], Find(name).Default) }

// Gate reports whether --feature-gates turns a feature on.
func (v Values) Gate(name string) (on bool) {
	for item := range strings.SplitSeq(v["feature-gates"], ",") {
		if gate, value, _ := strings.Cut(item, "="); strings.TrimSpace(gate) == name {
			on, _ = strconv.ParseBool(strings.TrimSpace(value))
		}
	}
	return on
}

// obsolete are switches of earlier versions of etcd that have no effect.
var obsolete = []string{
	"cluster-active-size", "cluster-remove-delay", "cluster-sync-interval", "config", "enable-v2",
	"force", "max-result-buffer", "max-retry-attempts", "peer-election-timeout",
	"peer-heartbeat-interval", "retry-interval", "snapshot", "test.coverprofile", "test.outputdir",
	"v", "vv",
}

// onlyFlags mean nothing as variables, or in a file.
var onlyFlags = []string{"version", "help", "discovery"}

// set validates and stores a value as etcd would.
func (v Values) set(f *Flag, source, text string) error {
	if f.IsBool() {
		b, err := strconv.ParseBool(text)
		if err != nil {
			return fmt.Errorf("%s is %q, it must be true or false", source, text)
		}
		text = strconv.FormatBool(b)
	}
	if number, err := strconv.ParseInt(text, 0, 64); err == nil && f.isNumber() {
		text = strconv.FormatInt(number, 10)
	}
	if f.gate != "" {
		text = f.gate + "=" + text
	}
	if f.Name == "feature-gates" && v[f.Name] != "" { // it may be repeated
		text = v[f.Name] + "," + text
	}
	v[f.Name] = text
	return nil
}

// Parse reads a command line as etcd does: with one dash or two, and the value after = or
// in the next argument. The error joins all problems.
func Parse(args []string) (Values, error) {
	if len(args) > 0 && (args[0] == "gateway" || args[0] == "grpc-proxy") {
		return nil, fmt.Errorf("this is Miruvor, which has no etcd %s: run that of etcd's own "+
			"binary, or give clients the addresses of the nodes", args[0])
	}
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
		case arg == "--" && len(args) == 0:
			continue
		case !strings.HasPrefix(arg, "-") || name == "":
			problems = append(problems,
				fmt.Errorf("%q is no flag; put a value with spaces in quotes", arg))
			continue
		case slices.Contains(obsolete, name):
			v[name] = value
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

// notSettings are variables of etcd that set no flag.
var notSettings = []string{"ETCD_VERSION", "ETCD_UNSUPPORTED_ARCH"}

// AddVariables fills unset flags from the environment. It returns the names of variables
// that begin with ETCD_ and match no flag. Empty variables count as not set.
func (v Values) AddVariables(environ []string) (others []string, err error) {
	var problems []error
	for _, entry := range environ {
		variable, text, _ := strings.Cut(entry, "=")
		rest, isEtcds := strings.CutPrefix(variable, variablePrefix)
		f := Find(strings.ToLower(strings.ReplaceAll(rest, "_", "-")))
		switch {
		case text == "" || !isEtcds:
		case f != nil && v[f.Name] != "" && strings.Contains(v[f.Name], f.gate):
		case f != nil && !slices.Contains(onlyFlags, f.Name):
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
	"discovery-config": "discovery-", "socket-options": "socket-",
}

// sectionNames maps keys within sections to flag names.
var sectionNames = map[string]string{
	"allowed-cn": "cert-allowed-cn", "allowed-hostname": "cert-allowed-hostname",
	"username": "user",
}

// SetFromFile stores an entry of the configuration file; section is "" at the top level.
// It returns false for an unknown name, which etcd ignores.
func (v Values) SetFromFile(section, name, text string) (known bool, err error) {
	flag := name
	if section != "" {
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
	if f == nil || f.Name == "config-file" || slices.Contains(onlyFlags, f.Name) {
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

func (f *Flag) isNumber() bool {
	_, err := strconv.ParseInt(f.Default, 10, 64)
	return err == nil && f.Name != "auto-compaction-retention"
}
