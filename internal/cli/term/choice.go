package term

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Choice is a flag whose value is one of a few words.
type Choice struct {
	Value string
	Words []string
}

var _ pflag.Value = (*Choice)(nil)

// NewChoice returns a choice of words. The first one is the default.
func NewChoice(words ...string) *Choice { return &Choice{Value: words[0], Words: words} }

// String implements pflag.Value.
func (c *Choice) String() string { return c.Value }

// Type implements pflag.Value. The help shows it.
func (c *Choice) Type() string { return strings.Join(c.Words, "|") }

// Set implements pflag.Value. Case does not matter.
func (c *Choice) Set(word string) error {
	word = strings.ToLower(strings.TrimSpace(word))
	if word == "warning" {
		word = "warn" // the name in some loggers
	}
	word = strings.TrimPrefix(word, "tls") // etcd's form is TLS1.3
	if !slices.Contains(c.Words, word) {
		return fmt.Errorf("it must be one of %s", strings.Join(c.Words, ", "))
	}
	c.Value = word
	return nil
}

// AddChoice adds c to the flags of cmd, with shell completion.
func AddChoice(cmd *cobra.Command, c *Choice, name, shorthand, usage string) {
	cmd.Flags().VarP(c, name, shorthand, usage)
	complete := cobra.FixedCompletions(c.Words, cobra.ShellCompDirectiveNoFileComp)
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
