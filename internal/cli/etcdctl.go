package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Differences between etcdctl's syntax and the commands here.

// etcdctlAdvice has advice for flags of etcdctl without a counterpart.
var etcdctlAdvice = map[string]string{
	"prev-kv":            "run miruvor get first to see the old value",
	"ttl":                "miruvor put has it, and miruvor lease grant takes it as an argument",
	"print-value-only":   "miruvor get prints the value alone; leave it out",
	"consistency":        "write --serializable for --consistency=s",
	"order":              "--reverse is for descending order",
	"sort-by":            "keys come in their own order",
	"insecure-transport": "write https:// before the endpoints, or http:// for plaintext",
	"cluster":            "miruvor status shows the whole cluster; leave it out",
	"physical":           "space is given back in the background; leave it out",
	"dial-timeout":       "--timeout is for the whole request",
	"peer-urls":          "write the address behind the name: miruvor node add n4 10.0.0.4:2380",
	"learner":            "a node gets a vote once it has all data; leave it out",
	"interactive":        "miruvor txn reads a transaction as JSON",
	"i":                  "miruvor txn reads a transaction as JSON",
}

// otherCommands has advice for names that people try as commands.
var otherCommands = map[string]string{
	"endpoint": "type miruvor status",
	"health":   "type miruvor status",
	"snapshot": "type miruvor backup FILE, or miruvor restore FILE",
	"save":     "type miruvor backup FILE", "make-mirror": "type miruvor import --follow",
	"server": "type miruvor start", "serve": "type miruvor start", "run": "type miruvor start",
	"keys": "type miruvor scan --keys-only", "mget": "type miruvor get, once for each key",
	"defrag": "it is seldom needed: miruvor compact frees the space",
	"lock":   useEtcdctl, "elect": useEtcdctl, "move-leader": useEtcdctl,
}

const (
	useEtcdctl = "etcdctl has it, and works with this cluster"
)

// commandAliases are other names of commands.
var commandAliases = map[string][]string{
	"put": {"set"}, "del": {"delete", "rm", "remove"}, "scan": {"ls", "list", "range"},
	"compact": {"compaction"}, "ttl": {"timetolive", "time-to-live"}, "keep-alive": {"keepalive"},
	"node": {"member", "nodes", "members"},
}

// sameVerbs are the names of subcommands that mean the same, for any noun.
var sameVerbs = [][]string{
	{"add", "create"}, {"get", "show"}, {"delete", "remove", "rm", "del"}, {"list", "ls"},
}

// ownVerbs has the subcommands with a verb of their own, and the usual one for what they do.
var ownVerbs = map[string]string{
	"context save": "add", "lease grant": "add", "lease ttl": "get", "lease revoke": "delete",
}

// addAliases adds the other names to the commands below cmd.
func addAliases(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		sub.Aliases = append(sub.Aliases, commandAliases[sub.Name()]...)
		usual := cmp.Or(ownVerbs[cmd.Name()+" "+sub.Name()], sub.Name())
		for _, verbs := range sameVerbs {
			if !cmd.HasParent() || !slices.Contains(verbs, usual) {
				continue
			}
			for _, verb := range verbs {
				if !sub.HasAlias(verb) && verb != sub.Name() {
					sub.Aliases = append(sub.Aliases, verb)
				}
			}
		}
		addAliases(sub)
	}
}

// keyArguments has the number of arguments of the commands that begin with a KEY, or with
// what keys begin with.
var keyArguments = map[string]int{"put": 2, "get": 1, "del": 1, "watch": 1, "scan": 1}

// typedArgs is a command line for such a command.
type typedArgs struct {
	cmd *cobra.Command
	// flags has the flags with their values, keys all other arguments.
	flags, keys []string
	// rangeFlag is the flag for which KEY is the value, or "": etcdctl's --prefix and
	// --from-key have no value.
	rangeFlag string
	changed   bool
}

// plainArgs returns args in the form of the flags here: keys and values may begin with
// a dash unless that starts a flag, and KEY --prefix becomes --prefix KEY.
func plainArgs(root *cobra.Command, args []string) []string {
	cmd, rest, err := root.Find(args)
	if err != nil || keyArguments[cmd.Name()] == 0 || cmd.Parent() != root {
		return args
	}
	cmd.InitDefaultHelpFlag()
	t := &typedArgs{cmd: cmd}
	for len(rest) > 0 {
		rest = t.take(rest)
	}
	if t.rangeFlag != "" && len(t.keys) == 1 {
		t.flags = append(t.flags, "--"+t.rangeFlag+"="+t.keys[0])
		t.keys, t.changed = nil, true
	} else if t.rangeFlag != "" {
		return args
	}
	if !t.changed || len(t.keys) > keyArguments[cmd.Name()] {
		return args
	}
	return slices.Concat([]string{cmd.Name()}, t.flags, []string{"--"}, t.keys)
}

// take takes the next argument, with its value, and returns the rest.
func (t *typedArgs) take(args []string) []string {
	arg, rest := args[0], args[1:]
	switch {
	case arg == "--":
		t.keys = append(t.keys, rest...)
		return nil
	case len(arg) < 2 || arg[0] != '-':
		t.keys = append(t.keys, arg)
		return rest
	case strings.HasPrefix(arg, "--") && !isLetter(arg[2]):
		return t.takeKey(arg, rest) // a number, or --- of YAML or a certificate
	case arg[1] != '-':
		return t.takeShort(arg, rest)
	}
	flag := t.cmd.Flags().Lookup(arg[2:])
	isLast := len(rest) == 0 || strings.HasPrefix(rest[0], "-")
	switch {
	case arg == "--prefix" && isLast:
		t.rangeFlag = "prefix"
		return rest
	case arg == "--from-key":
		t.rangeFlag = "start"
		return rest
	}
	return t.takeFlag(flag, arg, rest)
}

// isLetter reports whether a flag may begin with c.
func isLetter(c byte) bool { return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' }

func (t *typedArgs) takeKey(arg string, rest []string) []string {
	t.keys, t.changed = append(t.keys, arg), true
	return rest
}

// takeShort takes short flags such as -o json. Any other argument, such as -5 or -hello, is a key
// or a value.
func (t *typedArgs) takeShort(arg string, rest []string) []string {
	if arg == "-h" && t.cmd.Name() == "put" && len(t.keys) == 1 && len(rest) == 0 {
		t.changed = true // it is the value or asks for help: put explains both
		return rest
	}
	flag := t.cmd.Flags().ShorthandLookup(arg[1:2])
	if flag == nil || flag.NoOptDefVal != "" && len(arg) > 2 {
		return t.takeKey(arg, rest)
	}
	if len(arg) > 2 {
		flag = nil // it already has its value
	}
	return t.takeFlag(flag, arg, rest)
}

// takeFlag takes a flag, and the next argument if that is the flag's value.
func (t *typedArgs) takeFlag(flag *pflag.Flag, arg string, rest []string) []string {
	t.flags = append(t.flags, arg)
	if flag != nil && flag.NoOptDefVal == "" && len(rest) > 0 {
		t.flags = append(t.flags, rest[0])
		return rest[1:]
	}
	return rest
}
