package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
)

// completions returns the possible next words of a line, each with a description after
// a tab if it has one.
func (s *shell) completions(words []string) []string {
	var out bytes.Buffer
	root := newRoot(nil)
	args := append([]string{cobra.ShellCompRequestCmd},
		s.withFlags(root, words[:len(words)-1])...)
	runRoot(context.Background(), newRoot(nil), append(args, words[len(words)-1]),
		strings.NewReader(""), &out, io.Discard)
	var list []string
	for line := range strings.Lines(out.String()) {
		line = strings.TrimSuffix(line, "\n")
		if line != "" && line[0] != ':' { // these lines are for shells
			list = append(list, line)
		}
	}
	return list
}

// complete extends the word before the cursor as far as it is unambiguous, or else
// lists the possible words.
func (s *shell) complete(out io.Writer, line string, pos int) (string, int, bool) {
	words, err := splitWords(line[:pos])
	if err != nil {
		return "", 0, false
	}
	if pos == 0 || line[pos-1] == ' ' {
		words = append(words, "")
	}
	typed := words[len(words)-1]
	list := s.completions(words)
	if len(list) == 0 {
		printHint(out, words[:len(words)-1])
		return "", 0, false
	}
	common, _, _ := strings.Cut(list[0], "\t")
	for _, item := range list[1:] {
		item, _, _ = strings.Cut(item, "\t")
		for !strings.HasPrefix(item, common) {
			common = common[:len(common)-1]
		}
	}
	if len(common) <= len(typed) && len(list) > 1 {
		printCompletions(out, list)
		return "", 0, false
	}
	begin := pos - len(typed)
	if !strings.HasSuffix(line[:pos], typed) {
		return "", 0, false // it is in quotes
	}
	word := common
	if len(list) == 1 {
		word = quotedWord(common) + " "
	}
	return line[:begin] + word + line[pos:], begin + len(word), true
}

// printHint says what the command of a line takes, if the line has one.
func printHint(out io.Writer, words []string) {
	cmd, _, err := newRoot(nil).Find(words)
	if err == nil && cmd.HasParent() {
		use := strings.TrimPrefix(cmd.Parent().CommandPath()+" "+cmd.Use, "miruvor ")
		fmt.Fprintf(out, "%s: %s\n", use, cmd.Short)
	}
}

func printCompletions(out io.Writer, list []string) {
	const most = 40
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, item := range list[:min(len(list), most)] {
		fmt.Fprintln(table, item)
	}
	if len(list) > most {
		fmt.Fprintln(table, "…")
	}
	_ = table.Flush() // without a list, the user continues typing
}
