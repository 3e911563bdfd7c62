package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	xterm "golang.org/x/term"

	"github.com/miruvor/miruvor/internal/cli/ctl"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/notation"
)

const shellText = `Run client commands one after the other, without "miruvor" before them:

  miruvor> put greeting hello
  miruvor> put user/ann {"age": 41}
  miruvor> scan gre

The tab key completes commands, flags and keys, or else says what the command takes. The
arrow keys find earlier lines, and Ctrl-R searches them. Ctrl-C ends a command that runs;
exit or Ctrl-D ends the shell. Quotes work as in sh, but JSON needs none around it. The
flags given here hold for all commands. If standard input is no terminal, its lines are run.`

// shell runs commands that a user types.
type shell struct {
	*ctl.Remote
	cmd *cobra.Command
}

func newShell() *cobra.Command {
	s := &shell{}
	cmd := &cobra.Command{
		Use:               "shell",
		Short:             "Run client commands interactively, with completion of keys",
		Long:              shellText,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              s.run,
	}
	term.TakeArgument(cmd, "ENDPOINT", "endpoints")
	s.Remote, s.cmd = ctl.AddRemote(cmd), cmd
	return cmd
}

func (s *shell) run(cmd *cobra.Command, _ []string) error {
	file, ok := cmd.InOrStdin().(*os.File)
	if !ok || !xterm.IsTerminal(int(file.Fd())) {
		return s.runLines(cmd)
	}
	// Ctrl-C is for the commands. Otherwise the first one would end the shell.
	signal.Reset(os.Interrupt)
	terminal := newEditor(file, term.Raw(cmd.OutOrStdout()), s.complete).Terminal
	fmt.Fprintln(cmd.OutOrStdout(), "help lists the commands, exit ends the shell")
	for {
		line, err := readLine(cmd.Context(), file, terminal)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if utf8.RuneCountInString(line) >= typedLineMax {
			term.Report(cmd.ErrOrStderr(), fmt.Errorf("a typed line must be shorter than %d "+
				"characters; put --file takes longer values", typedLineMax))
			continue
		}
		ctx, stop := term.UntilSignal(context.WithoutCancel(cmd.Context()))
		_, ends := s.runLine(ctx, line, file)
		if ctx.Err() != nil {
			fmt.Fprintln(cmd.OutOrStdout()) // after the ^C
		}
		stop()
		if ends {
			return nil
		}
	}
}

// readLine switches the terminal to single keys until a line is complete.
func readLine(ctx context.Context, file *os.File, terminal *xterm.Terminal) (string, error) {
	before, err := xterm.MakeRaw(int(file.Fd()))
	if err != nil {
		return "", err
	}
	restore := func() { _ = xterm.Restore(int(file.Fd()), before) }
	defer restore()
	end := context.AfterFunc(ctx, func() { // SIGTERM during the input
		restore()
		os.Exit(term.ExitInterrupted)
	})
	defer end()
	if width, height, err := xterm.GetSize(int(file.Fd())); err == nil && width > 0 {
		if err := terminal.SetSize(width, height); err != nil {
			return "", err
		}
	}
	line, err := terminal.ReadLine()
	if errors.Is(err, xterm.ErrPasteIndicator) {
		err = nil
	}
	return line, err
}

// runLines runs the lines of a file until one fails.
func (s *shell) runLines(cmd *cobra.Command) error {
	lines := bufio.NewScanner(notation.TextReader(cmd.InOrStdin()))
	lines.Buffer(nil, term.ValueBytesMax)
	for n := 1; lines.Scan(); n++ {
		code, ends := s.runLine(cmd.Context(), lines.Text(), strings.NewReader(""))
		if code != term.ExitOK {
			return fmt.Errorf("line %d failed, the next ones were not run", n)
		}
		if ends {
			return nil
		}
	}
	return lines.Err()
}

// runLine runs one command, and reports whether it ends the shell.
func (s *shell) runLine(ctx context.Context, line string, in io.Reader) (code int, ends bool) {
	if strings.HasPrefix(strings.TrimSpace(line), "#") {
		return term.ExitOK, false
	}
	out, errs := s.cmd.OutOrStdout(), s.cmd.ErrOrStderr()
	words, err := splitWords(line)
	if err != nil {
		term.Report(errs, err)
		return term.ExitUsage, false
	}
	if len(words) > 0 && words[0] == "miruvor" {
		words = words[1:]
	}
	if len(words) == 0 {
		return term.ExitOK, false
	}
	if words[0] == "exit" || words[0] == "quit" {
		return term.ExitOK, true
	}
	root := newRoot(nil)
	if len(words) == 1 && words[0] == "help" {
		printShellCommands(out, root)
		return term.ExitOK, false
	}
	if found, _, err := root.Find(words); err == nil {
		// The shell would keep its cluster, whichever context such a line made current.
		changesContext := found.HasParent() && found.Parent().Name() == "context" &&
			found.Name() != "list" && found.Name() != "show"
		for found.HasParent() && found.Parent() != root {
			found = found.Parent()
		}
		if found.GroupID == term.GroupServer || found.Name() == "shell" || changesContext {
			term.Report(errs, term.Usagef("%s can't run in the shell: type it outside", words[0]))
			return term.ExitUsage, false
		}
	}
	code = runRoot(ctx, root, s.withFlags(root, words), in, out, errs)
	return code, false
}

// printShellCommands lists the commands that run in the shell.
func printShellCommands(out io.Writer, root *cobra.Command) {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, cmd := range root.Commands() {
		if cmd.GroupID == term.GroupClient && cmd.IsAvailableCommand() && cmd.Name() != "shell" {
			fmt.Fprintf(table, "%s\t%s\n", cmd.Name(), cmd.Short)
		}
	}
	fmt.Fprintln(table, "exit\tEnd the shell")
	_ = table.Flush() // the next command tells of an output that is gone
	fmt.Fprintln(out, "\nput --help tells more of put")
}

// withFlags adds the shell's flags to a command that has them, too. A line that names other
// endpoints gets nothing of the shell's context.
func (s *shell) withFlags(root *cobra.Command, words []string) []string {
	cmd, rest, err := root.Find(words)
	namesContext := func(word string) bool { return strings.HasPrefix(word, "--context") }
	if err != nil || cmd == root || slices.ContainsFunc(rest, namesContext) {
		return words
	}
	args := strings.Fields(cmd.CommandPath())[1:]
	leaves := namesEndpoints(words)
	add := func(f *pflag.Flag) {
		isOfContext := f.Name == "context" || s.IsFromContext(f.Name)
		if cmd.Flags().Lookup(f.Name) != nil && !(leaves && isOfContext) {
			value := f.Value.String()
			if f.Value.Type() != "string" { // a list
				value = strings.Trim(value, "[]")
			}
			args = append(args, "--"+f.Name+"="+value)
		}
	}
	s.cmd.Flags().Visit(add)
	if f := s.cmd.Flags().Lookup("password"); s.Password() != "" && !f.Changed {
		add(f) // it was not given as a flag
	}
	return append(args, rest...)
}

// namesEndpoints reports whether a command has endpoints, as a flag or as its argument.
func namesEndpoints(words []string) bool {
	cmd, rest, err := newRoot(nil).Find(words)
	if err != nil || cmd.ParseFlags(rest) != nil {
		return false // it fails when it runs
	}
	_ = cmd.ValidateArgs(cmd.Flags().Args()) // which takes the argument
	return cmd.Flags().Changed("endpoints")
}
