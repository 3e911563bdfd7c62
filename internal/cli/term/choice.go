package term

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/notation"
)

// Choice is a flag whose value is one of a few words.
type Choice struct {
	Value string
	words []string
}

// choiceValue is the pflag.Value of a choice.
type choiceValue struct {
	value *string
	words []string
}

// NewChoice returns a choice of words. The first one is the default.
func NewChoice(words ...string) *Choice { return &Choice{Value: words[0], words: words} }

// String implements pflag.Value.
func (c choiceValue) String() string { return *c.value }

// Type implements pflag.Value. The help shows it.
func (c choiceValue) Type() string { return strings.Join(c.words, "|") }

// Set implements pflag.Value. Case does not matter.
func (c choiceValue) Set(word string) error {
	word = strings.ToLower(strings.TrimSpace(word))
	if word == "warning" {
		word = "warn" // the name in some loggers
	}
	word = strings.TrimPrefix(word, "tls") // etcd's form is TLS1.3
	if !slices.Contains(c.words, word) {
		return fmt.Errorf("it must be one of %s", strings.Join(c.words, ", "))
	}
	*c.value = word
	return nil
}

// AddChoice adds c to the flags of cmd. With an --output that can be JSON come --json, and
// etcdctl's -w.
func AddChoice(cmd *cobra.Command, c *Choice, name, shorthand, usage string) {
	ChoiceVar(cmd, &c.Value, c.words, name, shorthand, usage)
	if name != "output" || !slices.Contains(c.words, OutputJSON) {
		return
	}
	cmd.Flags().BoolFunc("json", "the same as --output json", func(text string) error {
		wanted, err := notation.Bool(text)
		if wanted {
			err = cmd.Flags().Set(name, OutputJSON)
		}
		return err
	})
	output := cmd.Flags().Lookup(name)
	cmd.Flags().FuncP("write-out", "w", "the same as --output", func(text string) error {
		output.Changed = true
		return output.Value.Set(text)
	})
	cmd.Flags().Lookup("json").Hidden = true // the help has --output
	cmd.Flags().Lookup("write-out").Hidden = true
}

// AcceptJSON adds --output to a command whose result is JSON anyway, and returns the command.
func AcceptJSON(cmd *cobra.Command) *cobra.Command {
	AddChoice(cmd, NewChoice(OutputJSON), "output", "o", "output format")
	cmd.Flags().Lookup("output").Hidden = true // there is nothing to choose
	return cmd
}

// ChoiceVar adds a flag that sets *value to one of words, with shell completion.
func ChoiceVar(cmd *cobra.Command, value *string, words []string, name, shorthand, usage string) {
	cmd.Flags().VarP(choiceValue{value, words}, name, shorthand, usage)
	complete := cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)
	if err := cmd.RegisterFlagCompletionFunc(name, complete); err != nil {
		panic(err) // the flag was added a line above
	}
}

// The forms of output.
const (
	OutputTable = "table"
	OutputJSON  = "json"
	OutputRaw   = "raw"
)
