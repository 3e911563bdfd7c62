package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/miruvor/miruvor/internal/cli/settings"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/notation"
)

// Errors for command lines that can't be run.

func unknownCommand(cmd *cobra.Command, name string) error {
	if instead := otherCommands[name]; instead != "" {
		return term.Usagef("unknown command %q: %s", name, instead)
	}
	// Of three letters, two others make another word.
	cmd.SuggestionsMinimumDistance = min(max(len(name)/2, 1), 2)
	if near := cmd.SuggestionsFor(name); len(near) > 0 {
		return term.Usagef("unknown command %q, is it %s? miruvor help lists all",
			name, strings.Join(near, " or "))
	}
	return term.Usagef("unknown command %q, miruvor help lists all", name)
}

// refuseUsage makes the wrong number of arguments a usage error everywhere.
func refuseUsage(cmd *cobra.Command) {
	if check := cmd.Args; check != nil {
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			err := check(cmd, args)
			if err == nil {
				return nil
			}
			if _, isExplained := errors.AsType[term.UsageError](err); isExplained {
				return err
			}
			if advice := argsAdvice(cmd, args); advice != "" {
				return term.Usagef("%s: %s", cmd.Name(), advice)
			}
			if extra := extraArgument(cmd, args, check); extra != "" {
				err = fmt.Errorf("%q is one argument too many", extra)
			} else if missing := missingArgument(cmd, args); missing != "" {
				err = fmt.Errorf("%s is missing", missing)
			}
			return term.Usagef("%s: %v; the usage is: %s", cmd.Name(), err, cmd.UseLine())
		}
	}
	for _, sub := range cmd.Commands() {
		refuseUsage(sub)
	}
}

// missingArgument returns the name of cmd's first missing argument from its usage, as in
// "move NAME ADDRESS", or "".
func missingArgument(cmd *cobra.Command, args []string) string {
	_, usage, _ := strings.Cut(cmd.Use, " ")
	for range args {
		_, usage, _ = strings.Cut(usage, " ")
	}
	if usage == "" || usage[0] < 'A' || usage[0] > 'Z' {
		return ""
	}
	name, after, _ := strings.Cut(usage, " ")
	if strings.HasPrefix(after, "|") {
		return usage // one of several
	}
	return name
}

// extraArgument returns the first argument that cmd does not accept by its check, or ""
// if its arguments have another error.
func extraArgument(cmd *cobra.Command, args []string, check cobra.PositionalArgs) string {
	if len(cmd.ValidArgs) > 0 {
		return "" // these are a choice of words
	}
	for i := range slices.Backward(args) {
		if check(cmd, args[:i]) == nil {
			return args[i]
		}
	}
	return ""
}

// argsAdvice returns advice on superfluous arguments, or "".
func argsAdvice(cmd *cobra.Command, args []string) string {
	for _, arg := range args {
		r, size := utf8.DecodeRuneInString(arg)
		if what := notation.Lookalike(r); strings.Contains(what, "dash") {
			return fmt.Sprintf("%q begins with a character that looks like a dash (%s): write --%s",
				arg, what, strings.TrimLeft(arg[size:], "-"))
		}
	}
	name := cmd.Name()
	switch {
	case name != "put" && keyArguments[name] == 1 && len(args) == 2:
		return fmt.Sprintf("it takes one argument; for the keys from %[2]s up to %[3]s, "+
			"without the last, type miruvor %[1]s --start %[2]s --end %[3]s",
			name, term.Quoted(args[0]), term.Quoted(args[1]))
	case name == "put" && len(args) > 2:
		return fmt.Sprintf("%q is one argument too many; put a value with spaces in quotes",
			args[2])
	case name == "start" && len(args) > 0:
		return fmt.Sprintf("there is no file %q, and it belongs to no flag; "+
			"put a value with spaces in quotes", args[0])
	}
	return ""
}

// explainFlag explains an error about a flag in plain words, with its name here if it
// is a flag of etcd or etcdctl.
func explainFlag(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); !cmd.HasParent() && len(args) > 0 {
		return unknownCommand(cmd, args[0]) // its flags are unknown, too
	}
	var unknown *pflag.NotExistError
	var invalid *pflag.InvalidValueError
	switch {
	case errors.As(err, &invalid):
		err = fmt.Errorf("--%s is %q: %w",
			invalid.GetFlag().Name, invalid.GetValue(), invalid.Unwrap())
	case errors.As(err, &unknown):
		if advice := flagAdvice(cmd, unknown); advice != "" {
			err = fmt.Errorf("%w; %s", err, advice)
		}
	}
	return term.Usage(err)
}

func flagAdvice(cmd *cobra.Command, unknown *pflag.NotExistError) string {
	name := unknown.GetSpecifiedName()
	if word := unknown.GetSpecifiedShortnames(); word != "" && etcdctlAdvice[name] == "" {
		// etcd also accepts -data-dir.
		name, _, _ = strings.Cut(word, "=")
	}
	if len(name) == 1 && etcdctlAdvice[name] == "" {
		return ""
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	if cmd.Flags().Lookup("initial-cluster") != nil {
		if m := settings.Suggest(name, names); m != nil {
			return strings.TrimSpace(m.Advice("--", " ", ""))
		}
		return ""
	}
	if advice := etcdctlAdvice[name]; advice != "" {
		return advice
	}
	if near := notation.Nearest(name, names); near != "" {
		return "write --" + near
	}
	if cmd.Name() == "put" {
		return "if it belongs to the value, write miruvor put -- KEY VALUE"
	}
	return ""
}
